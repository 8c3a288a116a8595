/**
 * The store of a lane: its messages in a shard, and which of them are settled.
 *
 * Invariants
 * - All messages of a tick make one batch, unless it grows too large. Offsets are known before: nobody else appends to the shard.
 * - When a batch is refused, so is everything appended after it: the shard gives their offsets to others.
 * - `unsettledBytes` counts bodies from the lowest unsettled message to the end.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { AmqpMessage } from "../AmqpMessage.js"
import type { Entry } from "./Entry.js"
import type { LaneStore, LaneStoreOwner, ReadCallback, StoredMessage } from "./LaneStore.js"
import { MessageReader, MessageWriter } from "./MessageRecord.js"
import type { Publisher } from "./Queue.js"
import { SettledOffsets } from "@effectmq/messaging/core/SettledOffsets"
import type { TickWriter } from "./Turns.js"
import type { WritePressure } from "./WritePressure.js"

/** A batch is appended before the tick ends when it has grown to this: whoever reads one message reads its batch. */
const batchBytesMax = 128 * 1024
const readRetryMs = 1000
/** Settled messages at the beginning that are worth a trim. */
const trimOffsets = 4096
/** Bytes of settled bodies that are worth a trim, however few the messages. */
const trimBytes = 4 * 1024 * 1024
/** Settled messages behind one that stays that are worth a look at what can go. */
const dropOffsets = 65_536
/** The same in bytes of their bodies. */
const dropBytes = 16 * 1024 * 1024
/** Where more messages stay, only whole pages of the ledger between them are looked at. */
const stayingMax = 4096

/** What a lane needs of the world. */
export interface ShardLanePorts {
  readonly pressure: WritePressure
  /** To be called once before each `flush`. */
  flushLater(writer: TickWriter): void
  /** Something changed that a restart should know. */
  changed(lane: ShardLane): void
  run(effect: Effect.Effect<void>): void
  after(delayMs: number, task: () => void): void
}

/** Messages of one batch, and who is told of them. */
class Batch {
  readonly entries: Array<Entry> = []
  readonly publishers: Array<Publisher> = []
  readonly tags: Array<number> = []
  otherCount = 0
  otherBytes = 0
  /** Of all bodies. */
  bytes = 0
}

export class ShardLane implements LaneStore, TickWriter {
  private readonly builder = new RecordBatchBuilder({ sizeBytes: 4096 })
  private readonly writer = new MessageWriter()
  private readonly reader = new MessageReader()
  private gathered = new Batch()
  private isScheduled = false
  private reads: Array<{ readonly fromOffset: number; readonly bytesMax: number; readonly callback: ReadCallback }> = []
  private shard: Shard | undefined
  owner: LaneStoreOwner | undefined
  settled = new SettledOffsets()
  unsettledBytes = 0
  /** Bodies that are not committed yet. */
  waitingBytes = 0
  /** Told, and not written since. */
  isChanged = false
  /** Everything before may have been given out before the last start. */
  restoredGivenOut = 0
  givenOutOffset = 0
  readonly failuresByOffset = new Map<number, number>()
  /** Where messages may lie that are here for want of memory alone: a restart forgets them. */
  passingFrom = 0
  passingTo = 0
  /** Settled messages behind one that stays, when the shard was last told. */
  private droppedCount = 0
  /** Of bodies that were settled since then. */
  private undroppedBytes = 0
  /** Of bodies that were settled since the last trim. */
  private settledBytes = 0

  constructor(
    readonly name: string,
    private readonly ports: ShardLanePorts,
    /** A restart forgets nothing, whatever a message says of itself. */
    readonly keepsAll = false
  ) {}

  /** Makes its shard, when the first message needs it. */
  openLater: (() => void) | undefined

  get isOpen(): boolean {
    return this.shard !== undefined
  }

  /** Its shard is there: a new one, or the one whose state has been restored. */
  open(shard: Shard): void {
    this.shard = shard
    if (this.builder.count > 0) this.flush()
  }

  endOffset(): number {
    return (this.shard?.endOffset() ?? 0) + this.builder.count
  }

  committedOffset(): number {
    return this.shard?.committedOffset() ?? 0
  }

  append(
    message: AmqpMessage,
    arrivedAtMs: number,
    entry: Entry | undefined,
    publisher: Publisher | undefined,
    tag: number
  ): number {
    const offset = this.endOffset()
    const { gathered } = this
    this.writer.append(this.builder, message, arrivedAtMs)
    this.unsettledBytes += message.bodySize
    this.waitingBytes += message.bodySize
    gathered.bytes += message.bodySize
    if (!message.persistent && !this.keepsAll) {
      if (this.passingTo <= this.settled.lowest) this.passingFrom = offset
      this.passingTo = offset + 1
    }
    if (entry === undefined) {
      gathered.otherCount++
      gathered.otherBytes += message.bodySize
    } else {
      entry.offset = offset
      gathered.entries.push(entry)
    }
    if (publisher !== undefined) {
      gathered.publishers.push(publisher)
      gathered.tags.push(tag)
    }
    if (this.builder.sizeBytes >= batchBytesMax && this.shard !== undefined) this.flush()
    else if (!this.isScheduled) {
      this.isScheduled = true
      this.ports.flushLater(this)
    }
    return offset
  }

  /** Appends what has gathered. */
  flush(): void {
    this.isScheduled = false
    if (this.builder.count === 0) return
    if (this.shard === undefined) {
      this.openLater?.()
      return
    }
    const batch = this.gathered
    this.gathered = new Batch()
    this.writer.forget()
    const { pressure } = this.ports
    const bytes = this.builder.sizeBytes
    pressure.add(bytes)
    this.shard.append(this.builder.finish(), (error) => {
      pressure.remove(bytes)
      if (error === undefined) this.stored(batch)
      else this.refuse(batch)
    })
  }

  private stored({ bytes, publishers, tags }: Batch): void {
    this.waitingBytes -= bytes
    for (let index = 0; index < publishers.length; index++) (publishers[index] as Publisher).settled(tags[index] as number, true)
    if (this.reads.length > 0) this.readAgain()
    this.owner?.committed()
    this.touch()
  }

  private refuse(batch: Batch): void {
    this.settled.rollBack(this.committedOffset())
    this.refuseOne(batch)
    if (this.builder.count === 0) return
    this.builder.clear()
    const gathered = this.gathered
    this.gathered = new Batch()
    this.refuseOne(gathered)
  }

  /** Its queue is deleted: what has gathered is accepted and never written, and no shard is made for it. */
  discard(): void {
    const { publishers, tags } = this.gathered
    this.gathered = new Batch()
    this.builder.clear()
    if (publishers.length === 0) return
    this.ports.flushLater({
      flush: () => {
        for (const [index, publisher] of publishers.entries()) publisher.settled(tags[index] as number, true)
      }
    })
  }

  /** Its shard cannot be opened, or has refused a batch. */
  refuseAll(): void {
    this.refuse(new Batch())
  }

  private refuseOne({ bytes, entries, publishers, tags, otherCount, otherBytes }: Batch): void {
    this.waitingBytes -= bytes
    this.unsettledBytes -= otherBytes
    for (const entry of entries) this.unsettledBytes -= entry.bodySize
    this.owner?.refused(entries, otherCount, otherBytes)
    for (let index = 0; index < publishers.length; index++) (publishers[index] as Publisher).settled(tags[index] as number, false)
    this.readAgain()
  }

  private readAgain(): void {
    const reads = this.reads
    this.reads = []
    for (const { fromOffset, bytesMax, callback } of reads) this.read(fromOffset, bytesMax, callback)
  }

  read(fromOffset: number, bytesMax: number, callback: ReadCallback): void {
    const { shard } = this
    if (shard === undefined || (fromOffset >= shard.committedOffset() && fromOffset < this.endOffset())) {
      this.reads.push({ fromOffset, bytesMax, callback })
      return
    }
    if (fromOffset >= shard.committedOffset()) {
      this.ports.after(0, () => callback([], fromOffset))
      return
    }
    const start = Math.max(fromOffset, shard.startOffset())
    const reading = shard.read(start, { bytesMax }).pipe(
      Effect.map(({ batches, nextOffset }) => callback(this.decode(batches, start), nextOffset)),
      Effect.catchTag("OffsetOutOfRange", () => Effect.sync(() => callback([], Math.max(shard.startOffset(), fromOffset + 1)))),
      Effect.catchAll((error: StorageError) =>
        Effect.zipRight(
          Effect.logError("messages of a queue cannot be read; trying again", { shard: this.name, error: error.message }),
          Effect.sync(() => this.ports.after(readRetryMs, () => this.read(fromOffset, bytesMax, callback)))
        )
      )
    )
    this.ports.run(reading)
  }

  private decode(batches: ReadonlyArray<Uint8Array>, fromOffset: number): ReadonlyArray<StoredMessage> {
    const found: Array<StoredMessage> = []
    const cursor = new RecordCursor()
    for (const batch of batches) {
      cursor.reset(batch)
      while (cursor.next()) {
        const { offset } = cursor
        if (offset < fromOffset || this.settled.isSettled(offset)) continue
        const failures = this.failuresByOffset.size === 0 ? 0 : (this.failuresByOffset.get(offset) ?? 0)
        const wasGivenOut = offset < this.restoredGivenOut
        found.push({ message: this.reader.read(cursor), offset, arrivedAtMs: cursor.timestampMs, failures, wasGivenOut })
      }
    }
    return found
  }

  settle(offset: number, bodySize: number): void {
    this.settled.settle(offset)
    this.unsettledBytes -= bodySize
    this.settledBytes += bodySize
    this.undroppedBytes += bodySize
    if (this.failuresByOffset.size > 0) this.failuresByOffset.delete(offset)
    this.touch()
  }

  settleFrom(offset: number, bytes: number): void {
    this.flush()
    this.settled.settle(offset, this.endOffset())
    this.unsettledBytes -= bytes
    this.settledBytes += bytes
    this.undroppedBytes += bytes
    this.touch()
  }

  failed(offset: number, failures: number): void {
    this.failuresByOffset.set(offset, failures)
    this.touch()
  }

  givenOut(offset: number): void {
    this.givenOutOffset = offset
    this.touch()
  }

  private touch(): void {
    if (this.isChanged) return
    this.isChanged = true
    this.ports.changed(this)
  }

  /** Whether enough is settled at the beginning to let go of it. */
  wantsTrim(): boolean {
    const count = this.shard === undefined ? 0 : this.settled.lowest - this.shard.startOffset()
    return count >= trimOffsets || (count > 0 && this.settledBytes >= trimBytes)
  }

  /** How to let go of what is settled behind a message that stays; undefined while it is too little. Call it once the ledger is stored. */
  takeDrop(): (() => void) | undefined {
    const { settled, shard } = this
    if (settled.aboveCount < this.droppedCount) this.droppedCount = settled.aboveCount
    if (shard?.drop === undefined) return undefined
    if (settled.aboveCount < this.droppedCount + dropOffsets && this.undroppedBytes < dropBytes) return undefined
    this.droppedCount = settled.aboveCount
    this.undroppedBytes = 0
    const runs = settled.outstandingCount <= stayingMax ? settled.settledRuns() : settled.wholeRuns()
    const committed = shard.committedOffset()
    return () => {
      for (const [from, to] of runs) shard.drop?.(from, Math.min(to, committed))
    }
  }

  /** Lets go of what is settled at the beginning. */
  get trim(): Effect.Effect<void, StorageError> {
    return Effect.suspend(() => {
      const { shard } = this
      const to = Math.min(this.settled.lowest, shard?.committedOffset() ?? 0)
      if (to === this.settled.lowest) this.settledBytes = 0
      return shard === undefined || to <= shard.startOffset() ? Effect.void : shard.trim(to)
    })
  }
}
