/**
 * Applies the frames of the write-ahead log to the shards of the catalog.
 *
 * A power loss can keep a reference and take the batch it refers to. Then all shards are cut there: what follows cannot have been
 * answered as synced, and may count on that batch, as a journal's checkpoint does. Only other shards that sync alone go on.
 * If a later frame shows that the batch was synced, it is damaged, not lost.
 */
import { batchBaseOffset, batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { shardIdFromString } from "@effectmq/schemas/ShardId"
import { DiskError, readFully, writeFully } from "../../../disk/Disk.js"
import type { ShardOptions } from "../../../Shard.js"
import { type BatchReference, baseOffsetOf, decodeReference, endPositionOf, isReferenced } from "../wal/BatchReference.js"
import type { Catalog, Cut } from "../checkpoints/Catalog.js"
import type { FileLog } from "../FileLog.js"
import type { FileShard } from "../FileShard.js"
import { repeatedIn } from "../wal/RepeatedBatches.js"
import { Segment } from "../segments/Segment.js"
import { decodeSplit, partEnd, type Split, unfoldSplit } from "../wal/SplitBatch.js"
import { corrupt } from "../../../disk/StorageFailure.js"
import { frameKind, type ScannedFrame } from "../wal/WalFrame.js"

/** How a shard is kept until its owner opens it and says so. */
export const optionsUntilOpened: ShardOptions = { durability: "fsync", cleanup: "delete" }

/** One file of the log. */
export interface WalPart {
  readonly path: string
  readonly sequence: number
  readonly bytes: Buffer
}

interface MissingBatch {
  readonly path: string
  readonly reference: BatchReference
  /** Where the reference is in the log. */
  readonly sequence: number
  readonly position: number
}

export class Replay {
  /** Those that this start has made. */
  readonly cuts: Array<Cut> = []
  /** With those of earlier starts. */
  readonly #cutsByShard = new Map<number, Array<Cut>>()
  readonly #missing: Array<MissingBatch> = []
  readonly #foundByPath = new Map<string, Map<number, Buffer>>()

  constructor(
    readonly log: FileLog,
    readonly catalog: Catalog,
    readonly lastSequence: number
  ) {
    for (const cut of log.cuts) this.#note(cut)
  }

  /** Returns a promise where a batch has to be read. */
  frame(part: WalPart, frame: ScannedFrame): Promise<void> | undefined {
    const { kind, shardNumber: number } = frame
    const where = () => `${frame.start} of ${part.path}`
    this.checkMissing(part.sequence, frame.durable, frame.referencesSynced)
    if (kind === frameKind.mark) return
    const shard = this.log.shardsByNumber.get(number)
    if (kind === frameKind.created) {
      const name = part.bytes.toString("utf8", frame.start, frame.end)
      const id = shardIdFromString(name)
      // A number that the catalog has passed and does not hold was removed later.
      if (shard !== undefined || number < this.catalog.nextShardNumber) return
      const nameCount = this.log.shardsByName.size
      if (id !== undefined) this.log.add(id, number, optionsUntilOpened, name)
      if (this.log.shardsByName.size === nameCount) throw corrupt(`the shard made at ${where()} has no fitting name`)
      return
    }
    if (shard === undefined) {
      if (number >= this.log.nextShardNumber) throw corrupt(`the frame at ${where()} is of a shard that was never made`)
      return
    }
    const payload = part.bytes.subarray(frame.start, frame.end)
    const cut = this.#cutOffset(number, part.sequence)
    const isBehindLoss = this.#missing.length > 0 && !frame.syncsAlone
    if (kind === frameKind.removed) this.log.forget(shard)
    else if (kind === frameKind.trimmed) shard.trimNow(Math.min(Number(payload.readBigInt64BE(0)), shard.committed, cut))
    else if (kind === frameKind.batch || kind === frameKind.repeat) {
      const batch = kind === frameKind.batch ? payload : repeatedIn(part.bytes, payload)
      if (batchBaseOffset(batch) >= cut || batchEndOffset(batch) <= shard.end) return
      if (isBehindLoss) this.#cut(shard, batchBaseOffset(batch))
      else if (!shard.replay(Buffer.from(batch))) throw gapAt(where())
    } else if (kind === frameKind.reference) {
      const reference = decodeReference(payload)
      if (baseOffsetOf(reference) >= cut || reference.endOffset <= shard.end) return
      if (!isBehindLoss) return this.#follow(shard, reference, part, frame)
      this.#cut(shard, baseOffsetOf(reference))
    } else if (kind === frameKind.split) {
      const split = decodeSplit(payload)
      if (batchBaseOffset(split.rest) >= cut || batchEndOffset(split.rest) <= shard.end) return
      if (!isBehindLoss) return this.#join(shard, split, part, frame)
      this.#cut(shard, batchBaseOffset(split.rest))
    } else throw corrupt(`the frame at ${where()} is of kind ${kind}, which this version does not know`)
    return undefined
  }

  /** From which offset on a shard's frames in this part of the log do not count. */
  #cutOffset(number: number, sequence: number): number {
    let offset = Number.POSITIVE_INFINITY
    for (const cut of this.#cutsByShard.get(number) ?? []) if (sequence <= cut.walSequence) offset = Math.min(offset, cut.offset)
    return offset
  }

  #cut({ number }: FileShard, offset: number): void {
    const cut = { shardNumber: number, walSequence: this.lastSequence, offset }
    this.cuts.push(cut)
    this.#note(cut)
  }

  #note(cut: Cut): void {
    this.#cutsByShard.set(cut.shardNumber, [...(this.#cutsByShard.get(cut.shardNumber) ?? []), cut])
  }

  /** Throws if a batch is missing although the log was synced up to `durable` in part `sequence`. */
  checkMissing(sequence: number, durable: number, referencesSynced: boolean): void {
    for (const missing of this.#missing) {
      const isLogSynced = sequence > missing.sequence || (sequence === missing.sequence && durable > missing.position)
      if (referencesSynced || (missing.reference.isSynced && isLogSynced)) {
        throw corrupt(`${missing.path} is damaged at ${missing.reference.position}, in data that was synced`)
      }
    }
  }

  async #follow(shard: FileShard, reference: BatchReference, part: WalPart, frame: ScannedFrame): Promise<void> {
    const batch = Buffer.allocUnsafe(endPositionOf(reference) - reference.position)
    if (!(await this.#read(shard.number, reference, batch, part, frame))) return this.#cut(shard, baseOffsetOf(reference))
    if (!shard.replay(batch)) throw gapAt(`${frame.start} of ${part.path}`)
    this.log.large.restore(shard, reference)
  }

  /** Puts a journal's entry together from its frame and its staged batches. */
  async #join(journal: FileShard, split: Split, part: WalPart, frame: ScannedFrame): Promise<void> {
    const entry = unfoldSplit(split)
    const parts = split.parts.map((one) => ({ ...one, bytes: entry.subarray(one.start, partEnd(one)) }))
    for (const { bytes, reference, shardNumber } of parts) {
      if (!(await this.#read(shardNumber, reference, bytes, part, frame))) return this.#cut(journal, batchBaseOffset(entry))
    }
    if (!journal.replay(entry)) throw gapAt(`${frame.start} of ${part.path}`)
    const { large, shardsByNumber } = this.log
    for (const { bytes, reference, shardNumber } of parts) {
      large.restoreStaged(shardNumber, shardsByNumber.get(shardNumber), { reference, journal, entryEnd: journal.end, bytes })
    }
  }

  /** Reads the referenced batch into `batch`. Returns false, and notes it as missing, if the file does not have it. */
  async #read(
    shardNumber: number,
    reference: BatchReference,
    batch: Buffer,
    part: WalPart,
    frame: ScannedFrame
  ): Promise<boolean> {
    const { disk, handles, segmentsDirectory } = this.log
    const { position } = reference
    const path = new Segment(shardNumber, reference.segmentBase, 0, 0).logPath(segmentsDirectory)
    const count = await handles
      .use(path, "read", (file) => readFully(disk, file, batch, position))
      .catch((error) => (error instanceof DiskError && error.code === "ENOENT" ? 0 : Promise.reject(error)))
    if (count < batch.length || !isReferenced(reference, batch)) {
      // A deleted or truncated segment of the catalog must not be taken for a power loss, because putting it back would not undo the cut.
      if (this.#missing.length === 0) await this.log.audit.requireSizes("all")
      this.#missing.push({ path, reference, sequence: part.sequence, position: frame.start })
      return false
    }
    this.#foundByPath.set(path, (this.#foundByPath.get(path) ?? new Map()).set(position, batch))
    return true
  }

  /** Referenced batches may be in the system's cache only, like the end of the log: they too are written once more and synced. */
  async syncReferenced(): Promise<void> {
    const { disk, handles } = this.log
    for (const [path, found] of this.#foundByPath) {
      await handles.use(path, "write", async (file) => {
        for (const [position, batch] of found) await writeFully(disk, file, batch, position)
        await disk.sync(file)
      })
    }
  }
}

const gapAt = (where: string) => corrupt(`the batch at ${where} does not follow what its shard has`)
