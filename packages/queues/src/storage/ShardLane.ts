/**
 * The store of a lane, which appends its messages to a shard and records which of them are settled. `LaneReader` reads them back, and
 * `LaneTrimmer` removes them.
 *
 * Invariants
 * - All messages of a tick make one batch, unless it grows too large. Offsets are known before: nobody else appends to the shard.
 * - When a batch is refused, so is everything appended after it: the shard gives their offsets to others.
 * - A `SplitMessage` is committed when its last part is.
 * - The shard gets each batch in memory that it reuses, so the lane keeps no reference to an appended batch.
 * - `unsettledBytes` counts bodies from the lowest unsettled message to the end.
 */
import { declareLiveBytes } from "@effectmq/storage/shards/liveBytes"
import type { DestinationSources } from "@effectmq/eventsource/deduplication/DestinationSources"
import type { SourceTable } from "@effectmq/eventsource/deduplication/SourceTable"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { asLent } from "@effectmq/storage/batches/FrameMemory"
import type { Shard } from "@effectmq/storage/Shard"
import { StorageError } from "@effectmq/storage/StorageError"
import type { QueueMessage } from "../messages/QueueMessage.js"
import type { Entry } from "../delivery/Entry.js"
import type { LaneStore, LaneStoreOwner, ReadCallback } from "../LaneStore.js"
import { MessageWriter } from "./MessageRecord.js"
import type { Publisher } from "../Queue.js"
import { SettledOffsets } from "../core/SettledOffsets.js"
import type { TickWriter } from "../scheduling/Turns.js"
import type { WritePressure } from "../scheduling/WritePressure.js"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { LaneBatch } from "./LaneBatch.js"
import { LaneReader, type LaneReaderPorts, type ReadLane } from "./LaneReader.js"
import { LaneTrimmer, type TrimmedLane } from "./LaneTrimmer.js"
import { borrowBuilder, finishBorrowed } from "./spareBuilders.js"
import { encodePart, partCountOf } from "./SplitMessage.js"

/** A batch is appended before the tick ends when it has grown to this: whoever reads one message reads its batch. */
const batchBytesMax = 128 * 1024
/** A larger message is copied only when the engine has room for it: many queues may be about to store it. */
const gatheredBytesMax = 64 * 1024

/** What a lane needs of the world. */
export interface ShardLanePorts extends LaneReaderPorts {
  readonly pressure: WritePressure
  readonly followsCrash?: boolean
  /** To be called once before each `flush`. */
  flushLater(writer: TickWriter): void
  /** Something changed that a restart should know. */
  changed(lane: ShardLane): void
  /** Without it, repeats are stored. `engineName` is that of the lane's shard. */
  readonly sources?: { readonly table: SourceTable; readonly engineName: string } | undefined
}

const notSent = new StorageError({ reason: "io", message: "the queue did not store the message", isOutcomeUnknown: false })

/** A batch that has its offsets and waits for the shard. */
interface Outgoing {
  readonly baseOffset: number
  readonly count: number
  readonly sizeBytes: number
  readonly encode: () => Buffer
  /** Absent from all parts of a message but the last. */
  readonly batch: LaneBatch | undefined
}

export class ShardLane implements LaneStore, TickWriter, ReadLane, TrimmedLane {
  /** Set only while a batch gathers. */
  private builder: RecordBatchBuilder | undefined
  private readonly writer = new MessageWriter()
  private gathered: LaneBatch | undefined
  private isScheduled = false
  private readonly outgoing = new Fifo<Outgoing>()
  private outgoingCount = 0
  private waitsForEngine = false
  /** Offsets of split messages that are not committed yet. */
  private readonly splitOffsets: Array<number> = []
  /** No part of a split message lies beyond. */
  splitEnd = 0
  /** Absent until the first read. */
  private reader: LaneReader | undefined
  shard: Shard | undefined
  destination: DestinationSources | undefined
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
  private failures: Map<number, number> | undefined
  /** Where messages may lie that are here for want of memory alone: a restart forgets them. */
  passingFrom = 0
  passingTo = 0
  readonly trimmer = new LaneTrimmer(this)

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

  get failuresByOffset(): Map<number, number> {
    return (this.failures ??= new Map())
  }

  get hasFailures(): boolean {
    return this.failures !== undefined
  }

  failuresAt(offset: number): number {
    return this.failures?.get(offset) ?? 0
  }

  sources(): DestinationSources | undefined {
    return (this.destination ??= this.ports.sources?.table.destination(this.name))
  }

  /** Its shard is there: a new one, or the one whose state has been restored. */
  open(shard: Shard): void {
    this.shard = shard
    declareLiveBytes(shard, this.trimmer)
    this.splitEnd = Math.max(this.splitEnd, shard.endOffset())
    this.flush()
  }

  endOffset(): number {
    return (this.shard?.endOffset() ?? 0) + this.outgoingCount + (this.builder?.count ?? 0)
  }

  committedOffset(): number {
    const committed = this.shard?.committedOffset() ?? 0
    return this.splitOffsets.length === 0 ? committed : Math.min(committed, this.splitOffsets[0] as number)
  }

  append(
    message: QueueMessage,
    arrivedAtMs: number,
    entry: Entry | undefined,
    publisher: Publisher | undefined,
    tag: number
  ): number {
    const isLarge = message.sizeBytes > gatheredBytesMax
    if (isLarge) this.seal()
    const offset = this.endOffset()
    const gathered = (this.gathered ??= new LaneBatch())
    if (!isLarge) this.writer.append((this.builder ??= borrowBuilder()), message, arrivedAtMs)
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
    if (message.sourceId !== undefined && this.sources() !== undefined) {
      gathered.claimedIds ??= { sourceIds: [], blocks: undefined }
      this.destination?.claim(message.sourceId, gathered.claimedIds)
    }
    if (isLarge) this.sealLarge(message, arrivedAtMs)
    else if ((this.builder?.sizeBytes ?? 0) >= batchBytesMax) this.seal()
    this.ports.pressure.touch()
    if (!this.isScheduled) {
      this.isScheduled = true
      this.ports.flushLater(this)
    }
    return offset
  }

  /** Gives the source ids to their table early, so that all lanes of a tick share one write. */
  prepareFlush(): TickWriter | undefined {
    return this.gathered?.claimedIds !== undefined && this.enqueueGathered() ? this.ports.sources?.table : undefined
  }

  /** Appends what has gathered. */
  flush(): void {
    this.isScheduled = false
    this.seal()
    if (this.shard !== undefined) this.send()
    else if (this.outgoing.length > 0) this.openLater?.()
    if (this.outgoing.length > 0 && this.ports.pressure.isOverrun) this.refuseAll()
  }

  private takeGathered(): LaneBatch {
    const batch = this.gathered ?? new LaneBatch()
    this.gathered = undefined
    this.writer.forget()
    return batch
  }

  private seal(): void {
    if (this.enqueueGathered()) this.send()
  }

  private enqueueGathered(): boolean {
    const { builder } = this
    if (builder === undefined || builder.count === 0) return false
    const { count } = builder
    const bytes = finishBorrowed(builder)
    this.builder = undefined
    this.enqueue(count, bytes.length, () => bytes, this.takeGathered())
    return true
  }

  private sealLarge(message: QueueMessage, arrivedAtMs: number): void {
    const batch = this.takeGathered()
    const offset = this.endOffset()
    const count = partCountOf(message.bodySize)
    if (count > 1) {
      batch.splitOffset = offset
      this.splitOffsets.push(offset)
      this.splitEnd = offset + count
      this.settled.settle(offset + 1, offset + count)
    }
    const sizeBytes = Math.ceil(message.sizeBytes / count)
    for (let index = 0; index < count; index++) {
      this.enqueue(1, sizeBytes, () => encodePart(message, index, arrivedAtMs), index === count - 1 ? batch : undefined)
    }
    this.send()
  }

  private enqueue(count: number, sizeBytes: number, encode: () => Buffer, batch: LaneBatch | undefined): void {
    const baseOffset = this.endOffset()
    const bytes = batch?.claimedIds && encode()
    if (bytes !== undefined && batch?.claimedIds !== undefined) {
      const ready = (error: StorageError | undefined) => (error === undefined ? this.send() : this.refuseAll())
      batch.sourced = this.destination?.prepare(batch.claimedIds, bytes, baseOffset, this.ports.sources?.engineName ?? "", ready)
    }
    this.outgoing.push({ baseOffset, count, sizeBytes, encode: bytes === undefined ? encode : () => bytes, batch })
    this.outgoingCount += count
    this.ports.pressure.add(sizeBytes)
  }

  private readonly sendAgain = (): void => {
    this.waitsForEngine = false
    this.send()
  }

  private send(): void {
    const { outgoing, shard } = this
    const { pressure } = this.ports
    // Source ids must reach the engine before their batch.
    this.ports.sources?.table.flush()
    // Where the offsets differ, the shard has refused a batch and is about to say so.
    while (shard !== undefined && !this.waitsForEngine && outgoing.at(0)?.baseOffset === shard.endOffset()) {
      const { baseOffset, batch, count, encode, sizeBytes } = outgoing.at(0) as Outgoing
      if (batch?.sourced?.isReady === false) return
      this.waitsForEngine = !pressure.beginAppend(sizeBytes, this.sendAgain)
      if (this.waitsForEngine) return
      outgoing.shift()
      this.outgoingCount -= count
      shard.append(asLent(encode(), shard), (error) => {
        if (batch?.sourced !== undefined) this.destination?.end(batch.sourced, error, baseOffset + count)
        if (error !== undefined) this.refuse(batch, shard.committedOffset())
        else if (batch !== undefined) this.stored(batch)
        pressure.endAppend(sizeBytes)
        pressure.remove(sizeBytes)
      })
    }
  }

  /** Takes back all that the shard has not been given. */
  private takeUnsent(): ReadonlyArray<LaneBatch> {
    const batches: Array<LaneBatch> = []
    let bytes = 0
    for (let one = this.outgoing.shift(); one !== undefined; one = this.outgoing.shift()) {
      if (one.batch !== undefined) batches.push(one.batch)
      bytes += one.sizeBytes
    }
    if ((this.builder?.count ?? 0) > 0) batches.push(this.takeGathered())
    this.builder = undefined
    this.outgoingCount = 0
    this.ports.after(0, () => this.ports.pressure.remove(bytes))
    for (const { sourced, claimedIds } of batches) {
      if (sourced !== undefined) this.destination?.end(sourced, notSent, -1)
      else if (claimedIds !== undefined) this.destination?.release(claimedIds, notSent)
    }
    return batches
  }

  private endSplit(offset: number): void {
    this.splitOffsets.splice(this.splitOffsets.indexOf(offset), 1)
  }

  private stored(batch: LaneBatch): void {
    if (batch.splitOffset !== undefined) this.endSplit(batch.splitOffset)
    this.waitingBytes -= batch.bytes
    batch.answer(true)
    this.reader?.readAgain()
    this.owner?.committed()
    this.touch()
  }

  private refuse(failed: LaneBatch | undefined, fromOffset: number): void {
    this.settled.rollBack(fromOffset)
    const batches = [...(failed === undefined ? [] : [failed]), ...this.takeUnsent()]
    for (const batch of batches) this.takeBack(batch)
    for (const batch of batches) batch.answer(false)
    this.reader?.readAgain()
  }

  /** Its queue is deleted: what has gathered is accepted and never written, and no shard is made for it. */
  discard(): void {
    for (const batch of this.takeUnsent()) this.ports.flushLater({ flush: () => batch.answer(true) })
  }

  /** Refuses what the shard has not been given: it cannot be opened, or is too far behind. */
  refuseAll(): void {
    this.refuse(undefined, this.shard?.endOffset() ?? 0)
  }

  private takeBack({ bytes, entries, otherCount, otherBytes, splitOffset }: LaneBatch): void {
    if (splitOffset !== undefined) {
      this.endSplit(splitOffset)
      // Its first parts may be stored.
      if (splitOffset < (this.shard?.committedOffset() ?? 0)) this.settled.settle(splitOffset)
    }
    this.waitingBytes -= bytes
    this.unsettledBytes -= bytes
    this.owner?.refused(entries, otherCount, otherBytes)
  }

  read(fromOffset: number, bytesMax: number, callback: ReadCallback): void {
    this.reader ??= new LaneReader(this, this.ports)
    this.reader.read(fromOffset, bytesMax, callback)
  }

  settle(offset: number, bodySize: number): void {
    this.settled.settle(offset)
    this.unsettledBytes -= bodySize
    this.trimmer.add(bodySize)
    this.failures?.delete(offset)
    this.touch()
  }

  settleFrom(offset: number, bytes: number, except: ReadonlyArray<number> = []): void {
    this.seal()
    let from = offset
    for (const to of [...except, this.endOffset()]) {
      if (from < to) this.settled.settle(from, to)
      from = Math.max(from, to + 1)
    }
    this.unsettledBytes -= bytes
    this.trimmer.add(bytes)
    this.touch()
  }

  failed(offset: number, failures: number): void {
    this.failuresByOffset.set(offset, failures)
    this.touch()
  }

  givenOut(offset: number): void {
    this.givenOutOffset = Math.max(this.givenOutOffset, offset)
    this.touch()
  }

  wasGivenOut(offset: number): void {
    this.restoredGivenOut = Math.max(this.restoredGivenOut, offset)
    this.givenOut(offset)
  }

  get followsCrash(): boolean {
    return this.ports.followsCrash === true
  }

  private touch(): void {
    if (this.isChanged) return
    this.isChanged = true
    this.ports.changed(this)
  }
}
