/**
 * Chooses what the write-ahead log holds for a batch: the batch, a reference to its place in a segment, a reference to an earlier frame, or, for a
 * journal's entry, the entry without the large batches that it contains.
 */
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import type { EmbeddedRange } from "../../../Shard.js"
import type { ExpectedBatch, PlaceQuery } from "./BatchPlace.js"
import { ExpectedBatches } from "./ExpectedBatches.js"
import type { FileShard, LogEntry } from "../FileShard.js"
import type { LargeBatches } from "./LargeBatches.js"
import { RepeatedBatches } from "./RepeatedBatches.js"
import { encodeSplit, positionInSplit, type SplitPart } from "./SplitBatch.js"
import { type FrameFields, frameKind, frameHeaderSizeBytes, walHeaderSizeBytes } from "./WalFrame.js"

export interface FrameChoiceParts {
  readonly large: LargeBatches
  readonly largeBatchBytes: number
  segmentBytes(shard: FileShard): number
}

export class FrameChoice {
  readonly repeated = new RepeatedBatches()
  readonly #expected = new ExpectedBatches()

  constructor(readonly parts: FrameChoiceParts) {}

  frameOf(entry: LogEntry, position: number): FrameFields {
    const { payload, shard, syncsAlone } = entry
    if (position === walHeaderSizeBytes + frameHeaderSizeBytes) this.repeated.clear()
    if (entry.kind !== frameKind.batch || shard.removed) return entry
    const embedded = entry.hints?.embedded
    if (embedded !== undefined) return this.#frameOfEntry(entry, embedded, position)
    const { large, largeBatchBytes } = this.parts
    const isLarge = payload.length >= largeBatchBytes
    const destination = isLarge ? entry.hints?.destination : undefined
    if (destination !== undefined) this.#expected.bind(destination, shard)
    const repeat = this.repeated.take(payload)
    if (repeat !== undefined) return { kind: frameKind.repeat, shardNumber: shard.number, payload: repeat, syncsAlone }
    if (!isLarge) return entry
    return large.write(entry, this.#query(shard, entry.baseOffset, [])) ?? entry
  }

  /** See `LargeBatches.writePlanned`. */
  writeReferenced(): Promise<boolean> | undefined {
    return this.parts.large.writePlanned()?.then((isWritten) => {
      // The frames will have other positions.
      if (!isWritten) this.repeated.clear()
      return isWritten
    })
  }

  /** Stages the large batches of a journal's entry in their segments, and notes where the log has the others. */
  #frameOfEntry(entry: LogEntry, embedded: ReadonlyArray<EmbeddedRange>, position: number): FrameFields {
    const { payload, shard, syncsAlone } = entry
    const parts: Array<SplitPart> = []
    const logged = embedded.filter((range) => {
      const part = this.#stage(entry, range)
      if (part !== undefined) parts.push(part)
      return part === undefined
    })
    for (const range of logged) {
      this.repeated.note(payload, range, position + (parts.length === 0 ? range.start : positionInSplit(range.start, parts)))
    }
    if (parts.length === 0) return entry
    return { kind: frameKind.split, shardNumber: shard.number, payload: encodeSplit(payload, parts), syncsAlone }
  }

  #stage(entry: LogEntry, { destination, end, start }: EmbeddedRange): SplitPart | undefined {
    if (destination === undefined || !this.#expected.isBound(destination)) return undefined
    const batch = entry.payload.subarray(start, end)
    const target = this.#expected.announce(destination, batch)
    if (target === undefined || batch.length < this.parts.largeBatchBytes) return undefined
    const reference = this.parts.large.stage(entry, batch, this.#query(target.shard, batchBaseOffset(batch), target.expected))
    return reference && { start, shardNumber: target.shard.number, reference }
  }

  #query(shard: FileShard, baseOffset: number, expected: ReadonlyArray<ExpectedBatch>): PlaceQuery {
    const { largeBatchBytes } = this.parts
    shard.host.audit.beforeAppend(shard)
    return { shard, baseOffset, expected, largeBatchBytes, segmentBytes: this.parts.segmentBytes(shard) }
  }
}
