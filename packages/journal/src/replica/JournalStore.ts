/**
 * What a replica stores besides the group's shards, in two shards of the node's own engine.
 *
 * | shard | records |
 * | --- | --- |
 * | `__effectmq-journal/0` | entries, in pieces. The key is `<piece>/<pieces>`. An entry replaces those stored before it with the same or a higher index |
 * | `__effectmq-journal/1` | compacted: the checkpoint and the catalog, as `JournalState` of the schemas describes them |
 */
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { entryOperations, type Operation } from "@effectmq/schemas/journal/JournalEntry"
import { type Catalogued, Checkpoint } from "@effectmq/schemas/journal/JournalState"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { lendRecords, takeLent } from "@effectmq/storage/batches/FrameMemory"
import { giveBack } from "@effectmq/storage/batches/LentBatch"
import { replayShard } from "@effectmq/storage/shards/replayShard"
import type { Destination, Shard, ShardOptions, StoredOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { TailEntry } from "../core/EntryTail.js"
import { type Run, toJson, Writes } from "../storageCalls.js"
import { makeCatalogReader } from "./makeCatalogReader.js"

export const journalTopic = "__effectmq-journal"

const checkpointKey = "checkpoint"
const idOf = (partition: number): ShardId => ({ tenant: "default", topic: journalTopic, partition })
export const isEntryLog = ({ partition }: ShardId): boolean => partition === 0
/** Entries are synced all the time. Only a checkpoint has to wait for the other shards. */
const logOptions: ShardOptions = { durability: "fsync", cleanup: "delete", segmentBytes: 16 * 1024 * 1024, syncsAlone: true }
const pieceBytesMax = 4 * 1024 * 1024
const batchOverheadBytes = 128

export class JournalStore {
  private readonly pieceBytes: number
  /** Of the shards that are in the same engine as the log. */
  private readonly keyPrefix: string
  private readonly destinationsByKey = new Map<string, Destination>()

  private constructor(
    private readonly engine: ShardEngineService,
    private readonly log: Shard,
    private readonly state: Shard,
    private readonly run: Run
  ) {
    this.keyPrefix = `${engine.name}/`
    this.pieceBytes = Math.min(pieceBytesMax, (engine.batchBytesMax ?? pieceBytesMax) - batchOverheadBytes)
  }

  static async exists(engine: ShardEngineService, run: Run): Promise<boolean> {
    return (await run(engine.list)).some(({ topic }) => topic === journalTopic)
  }

  static async open(engine: ShardEngineService, run: Run): Promise<JournalStore> {
    const log = await run(engine.open(idOf(0), logOptions))
    const state = await run(engine.open(idOf(1), { durability: "fsync", cleanup: "compact", segmentBytes: 1024 * 1024 }))
    return new JournalStore(engine, log, state, run)
  }

  get endOffset(): number {
    return this.log.endOffset()
  }

  /** Whether the log is empty and continues at `offset`. A crash in `save` can leave the entries before a checkpoint behind. */
  isTrimmedTo(offset: number): boolean {
    return this.log.startOffset() === offset && this.endOffset === offset
  }

  /** Rejects if a value is unreadable. That is not damage, for which the replica would count as lost, and skipping it could lose shards. */
  async readState(): Promise<{ checkpoint: Checkpoint | undefined; catalog: ReadonlyMap<string, Catalogued> }> {
    const values = new Map<string, Buffer>()
    await this.run(
      replayShard(this.state, this.state.startOffset(), (batch) =>
        forEachRecord(batch, ({ key, value }) => {
          if (value === undefined) values.delete(String(key))
          else values.set(String(key), value)
        })
      )
    )
    const checkpoint = values.get(checkpointKey)
    values.delete(checkpointKey)
    const catalog = new Map<string, Catalogued>()
    const steps = new Steps("journal.store")
    const read = makeCatalogReader()
    for (const [key, value] of values) {
      catalog.set(key, read(value.toString()))
      if (steps.isDue()) await steps.pause()
    }
    return { checkpoint: checkpoint && parseChecked(Checkpoint, checkpoint), catalog }
  }

  /** An entry of which a crash left only the first pieces is passed over. */
  readEntries(fromOffset: number, visit: (entry: Buffer, nextOffset: number) => void): Promise<void> {
    let pieces: Array<Buffer> = []
    return this.run(
      replayShard(this.log, fromOffset, (batch) =>
        forEachRecord(batch, ({ key, offset, value }) => {
          const [piece, count] = String(key).split("/").map(Number)
          if (piece === 0) pieces = []
          if (pieces.push(value as Buffer) === count) visit(Buffer.concat(pieces), offset + 1)
        })
      )
    )
  }

  /**
   * Resolves when they are synced. The log's batch is a replica's only copy of an entry that lives long, so it is made in pooled memory.
   * That memory is reused once the log, the entry (`release`) and every batch that was applied from it have given it back.
   */
  write(entries: ReadonlyArray<TailEntry>): Promise<void> {
    const writes = new Writes()
    for (const entry of entries) {
      const appends = entryOperations(entry.bytes).filter(({ key, kind }) => kind === "append" && key.startsWith(this.keyPrefix))
      const count = Math.ceil(entry.bytes.length / this.pieceBytes)
      for (let piece = 0; piece < count; piece++) {
        const bytes = entry.bytes.subarray(piece * this.pieceBytes, (piece + 1) * this.pieceBytes)
        const slab = takeLent(batchOverheadBytes + bytes.length)
        const batch = batchOf(`${piece}/${count}`, bytes, slab)
        // The piece is the value of the batch's only record, and is followed by the count of its headers.
        const start = batch.length - 1 - bytes.length
        const embedded = this.embeddedRanges(start, bytes, appends)
        if (slab !== undefined) {
          lendRecords(batch)
          if (count === 1) lendRecords((entry.logged = batch.subarray(start, -1)))
          giveBack(slab)
        }
        if (!writes.append(this.log, batch, { embedded, isChecked: true })) return writes.settled()
      }
      entry.nextOffset = this.log.endOffset()
    }
    return writes.settled()
  }

  /** The entries are applied, and need their pooled copies no more. */
  release(entries: ReadonlyArray<TailEntry>): void {
    for (const entry of entries) {
      if (entry.logged !== undefined) giveBack(entry.logged)
      entry.logged = undefined
    }
  }

  /** Lets the engine store the batches of these appends once. The log's batch has a copy of `piece` at `shift`. */
  private embeddedRanges(shift: number, piece: Buffer, appends: ReadonlyArray<Operation>): StoredOptions["embedded"] {
    const ranges = appends.flatMap(({ key, payload }) => {
      const at = payload.byteOffset - piece.byteOffset
      if (at < 0 || at + payload.length > piece.length) return []
      return { start: shift + at, end: shift + at + payload.length, destination: this.destinationsByKey.get(key) }
    })
    return ranges.length > 0 ? ranges : undefined
  }

  /** Lets the engine write a large batch of this shard straight to its segment when the entry is logged. */
  destinationOf(key: string): Destination {
    const destination = this.destinationsByKey.get(key) ?? {}
    this.destinationsByKey.set(key, destination)
    return destination
  }

  /** undefined removes it. */
  catalogue(writes: Writes, key: string, value: Catalogued | undefined): boolean {
    if (value === undefined) this.destinationsByKey.delete(key)
    return writes.append(this.state, batchOf(key, value && toJson(value)))
  }

  /** The engine syncs in order, so whatever was appended to its shards before is durable with it. `canWait` is as in `StoredOptions`. */
  async save(checkpoint: Checkpoint | undefined, { canWait = false } = {}): Promise<void> {
    const writes = new Writes()
    writes.append(this.state, batchOf(checkpointKey, checkpoint && toJson(checkpoint)), { canWait })
    await writes.settled()
    if (checkpoint !== undefined) await this.run(this.log.trim(checkpoint.offset))
  }

  async remove(): Promise<void> {
    await this.save(undefined)
    await this.run(this.engine.remove(idOf(1)))
    await this.run(this.engine.remove(idOf(0)))
  }
}

const batchOf = (key: string, value: Buffer | undefined, slab?: Buffer): Buffer => {
  const builder = new RecordBatchBuilder({ sizeBytes: batchOverheadBytes + key.length + (value?.length ?? 0), slab })
  builder.append(agreedNowMs(), key, value)
  return builder.finish()
}
