/**
 * A stream: a topic that clients write to like a queue, and read by offset without taking anything out.
 *
 * Each consumer has a place of its own. An acknowledgement makes room for another message and says nothing else; what a consumer gives
 * back it has had.
 */
import type { SourcedShard } from "@effectmq/eventsource/deduplication/DeduplicatingShard"
import type { SourceId } from "@effectmq/eventsource/deduplication/SourceId"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { asLent } from "@effectmq/storage/batches/FrameMemory"
import { CommittedReader } from "@effectmq/storage/shards/CommittedReader"
import { decompressBatch } from "@effectmq/storage/DecompressBatch"
import { compressBatch, type TopicCompression } from "@effectmq/storage/topics/TopicCompression"
import type { AppendCallback } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { QueueMessage } from "./messages/QueueMessage.js"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { MessageFormats, StreamWriter } from "./MessageFormats.js"
import type {
  Consumer,
  ConsumeOptions,
  Delivery,
  GetCallback,
  Publisher,
  Queue,
  QueueCounts,
  QueueDeclaration,
  StreamStart,
  Subscription
} from "./Queue.js"
import type { QueueSettings } from "./QueueSettings.js"
import { Receipts } from "./publishing/Receipts.js"
import { queueChanges } from "./scheduling/QueueChanges.js"
import type { Turns, TurnTaker } from "./scheduling/Turns.js"
import { work } from "./scheduling/Work.js"
import type { WritePressure } from "./scheduling/WritePressure.js"

const readBytesMax = 256 * 1024
const readRetryMs = 1000
const batchBytesMax = 512 * 1024
/** What a stream may do in a tick that others have spent. */
const turnWorkUnitsMin = 1024

class StreamDelivery implements Delivery {
  readonly deliveryCount = 0
  isSettled = false

  constructor(
    readonly reader: StreamReader,
    readonly offset: number
  ) {}
}

class StreamReader implements Subscription {
  readonly ready = new Fifo<{ readonly message: QueueMessage; readonly offset: number }>()
  readonly drains: Array<() => void> = []
  unsettled = 0
  isReading = false
  isActive = true

  constructor(
    readonly stream: StreamQueue,
    readonly committed: CommittedReader,
    readonly consumer: Consumer,
    readonly options: ConsumeOptions,
    /** Where the next read begins; undefined until it is found. */
    public nextOffset: number | undefined
  ) {}

  /** At most the committed offset, because a failover gives later offsets to other messages. */
  get position(): number | undefined {
    const offset = this.ready.at(0)?.offset ?? this.nextOffset
    return offset === undefined ? undefined : Math.min(offset, this.stream.committedOffset())
  }

  whenDrained(callback: () => void): void {
    this.drains.push(callback)
    this.stream.wake()
  }

  resume(): void {
    this.stream.wake()
  }

  cancel(): void {
    this.isActive = false
    this.stream.readers.delete(this)
  }

  canTake(): boolean {
    const { prefetch } = this.options
    return this.isActive && (prefetch === 0 || this.unsettled < prefetch) && this.consumer.hasRoom()
  }

  /** Gives out what was read. False: the work of consumers, such as filtering, has ended the turn that began at `unitsBefore`. */
  serve(unitsBefore: number): boolean {
    while (this.ready.length > 0 && this.canTake()) {
      const { message, offset } = this.ready.shift() as { message: QueueMessage; offset: number }
      if (this.options.noAck) this.consumer.deliver(message, false, undefined)
      else {
        this.unsettled++
        this.consumer.deliver(message, false, new StreamDelivery(this, offset))
      }
      if (work.isTickSpent && work.units - unitsBefore >= turnWorkUnitsMin) return false
    }
    return true
  }
}

export class StreamQueue implements Queue, TurnTaker {
  readonly name: string
  readonly kind = "stream"
  readonly foreignTopic: string | undefined
  readonly ownTopic: string | undefined
  settings: QueueSettings
  readonly readers = new Set<StreamReader>()
  private readonly builder = new RecordBatchBuilder()
  private readonly writer: StreamWriter
  private readonly refused = new Receipts()
  private publishers: Array<Publisher> = []
  private tags: Array<number> = []
  /** By the index of the record in the builder. Absent while none has a source id. */
  private sourceIds: Array<SourceId | undefined> | undefined
  private isMarked = false
  private isRemoved = false
  private readonly stopListening: () => void

  constructor(
    private readonly formats: MessageFormats,
    declaration: QueueDeclaration,
    private readonly shard: SourcedShard,
    private readonly turns: Turns,
    private readonly run: (effect: Effect.Effect<void>) => void,
    private readonly removeShard: Effect.Effect<void, StorageError>,
    private readonly more: {
      /** Bytes on their way to the disk, of all queues together. */
      readonly pressure?: WritePressure
      /** The topic that the stream is. */
      readonly topic?: Pick<Queue, "configure" | "foreignTopic" | "ownTopic"> & {
        mqttFilter(): string | undefined
        /** Whether the topic has further partitions, whose records no consumer of the stream would get. */
        isSplit?(): boolean
        compression?(): TopicCompression | undefined
      }
    } = {}
  ) {
    this.name = declaration.name
    this.writer = formats.streamWriter()
    this.foreignTopic = more.topic?.foreignTopic
    this.ownTopic = more.topic?.ownTopic
    this.settings = declaration.settings
    queueChanges.hasStreams = true
    this.stopListening = shard.onCommitted(() => {
      queueChanges.count++
      if (this.readers.size > 0) this.wake()
    })
  }

  counts(): QueueCounts {
    let unacknowledged = 0
    for (const { unsettled } of this.readers) unacknowledged += unsettled
    const ready = this.shard.endOffset() - this.shard.startOffset() + this.builder.count
    return { ready, unacknowledged, consumers: this.readers.size, readyBytes: this.shard.sizeBytes() }
  }

  committedOffset(): number {
    return this.shard.committedOffset()
  }

  /** The filter whose MQTT messages come in here: who reads the stream must be allowed to subscribe to it. */
  mqttFilter(): string | undefined {
    return this.more.topic?.mqttFilter()
  }

  publish(message: QueueMessage, publisher: Publisher | undefined, tag: number): void {
    if (this.mqttFilter() !== undefined) {
      // It would reach MQTT subscribers past the rules for their topics: `amq.topic` is the way there.
      this.refused.add(publisher, tag, false)
      this.wake()
      return
    }
    // If the shard refuses it for its size, that must hit no others.
    if (message.bodySize >= batchBytesMax) this.flush()
    this.more.pressure?.touch()
    if (message.sourceId !== undefined) {
      this.sourceIds ??= []
      this.sourceIds[this.builder.count] = message.sourceId
    }
    this.writer.append(this.builder, message, this.turns.now())
    if (publisher !== undefined) {
      this.publishers.push(publisher)
      this.tags.push(tag)
    }
    if (this.builder.sizeBytes >= batchBytesMax) this.flush()
    else this.wake()
  }

  private flush(): void {
    if (this.builder.count === 0) return
    const { publishers, sourceIds, tags } = this
    this.sourceIds = undefined
    this.publishers = []
    this.tags = []
    this.writer.forget()
    const batch = compressBatch(this.builder.finish(), this.more.topic?.compression?.())
    const tell = (accepted: boolean) => {
      for (const [index, publisher] of publishers.entries()) publisher.settled(tags[index] as number, accepted)
    }
    // Publishes on their way to a queue that is deleted are confirmed.
    if (this.isRemoved) {
      tell(true)
      return
    }
    const { pressure } = this.more
    const { length } = batch
    pressure?.add(length)
    const done: AppendCallback = (error) => {
      pressure?.remove(length)
      // The next messages get the offsets of the refused ones, and a consumer that began after those must not skip them.
      if (error !== undefined)
        for (const reader of this.readers) reader.nextOffset &&= Math.min(reader.nextOffset, this.committedOffset())
      tell(error === undefined)
    }
    const lent = asLent(batch, this.shard)
    if (sourceIds === undefined) this.shard.append(lent, done)
    else this.shard.append(lent, done, sourceIds)
  }

  wake(): void {
    if (this.isMarked) return
    this.isMarked = true
    this.turns.add(this)
  }

  takeTurn(): void {
    this.isMarked = false
    this.refused.send()
    this.flush()
    if (this.readers.size > 0 && this.more.topic?.isSplit?.() === true) return this.cancelReaders()
    const unitsBefore = work.units
    for (const reader of this.readers) {
      if (!reader.serve(unitsBefore)) {
        // The others come first in the next turn.
        if (this.readers.delete(reader)) this.readers.add(reader)
        this.wake()
        return
      }
      const before = reader.nextOffset
      if (reader.ready.length === 0 && !reader.isReading && reader.canTake()) this.read(reader)
      // A read may be complete at once. What it found is given out in the next turn.
      if (reader.drains.length > 0 && !reader.isReading && reader.nextOffset === before)
        for (const drained of reader.drains.splice(0)) drained()
    }
  }

  consume(consumer: Consumer, options: ConsumeOptions): Subscription {
    const start = options.start ?? { at: "next" }
    const reader = new StreamReader(this, new CommittedReader(this.shard), consumer, options, this.offsetOf(start))
    this.readers.add(reader)
    this.findTime(reader)
    this.wake()
    return reader
  }

  private findTime(reader: StreamReader): void {
    const { start } = reader.options
    if (start?.at !== "time") return
    reader.isReading = true
    this.background(reader, this.shard.offsetForTimestamp(start.timeMs), (offset) => {
      reader.nextOffset = offset
    })
  }

  private offsetOf(start: StreamStart): number | undefined {
    switch (start.at) {
      case "first":
        return this.shard.startOffset()
      case "last":
        return Math.max(this.shard.startOffset(), this.shard.committedOffset() - 1)
      case "next":
        return this.shard.endOffset()
      case "offset":
        // Beyond the end is the end, as in RabbitMQ: the consumer may have its offset from another broker.
        return start.offset < this.shard.endOffset() ? Math.ceil(start.offset) : this.shard.endOffset()
      case "time":
        return undefined
    }
  }

  private read(reader: StreamReader): void {
    if (reader.nextOffset === undefined) {
      this.findTime(reader)
      return
    }
    const { shard } = this
    const from = Math.max(reader.nextOffset, shard.startOffset())
    if (!reader.committed.hasMore(from)) return
    reader.isReading = true
    const reading = reader.committed.read(from, { bytesMax: readBytesMax }).pipe(
      // Retention was faster: it goes on with what is left.
      Effect.catchTag("OffsetOutOfRange", () => Effect.succeed({ batches: [], nextOffset: from }))
    )
    this.background(reader, reading, ({ batches, nextOffset }) => {
      for (const batch of batches) this.take(reader, batch, from)
      reader.nextOffset = nextOffset
    })
  }

  private take(reader: StreamReader, batch: Uint8Array, from: number): void {
    const cursor = new RecordCursor(decompressBatch(batch))
    while (cursor.next()) {
      if (cursor.offset < from) continue
      const message = this.formats.streamMessageAt(cursor, reader.options.filter)
      if (message !== undefined) reader.ready.push({ message, offset: cursor.offset })
      // If a later record cannot be read, the next try must not bring this one again.
      reader.nextOffset = cursor.offset + 1
    }
  }

  private background<A>(reader: StreamReader, effect: Effect.Effect<A, StorageError>, take: (result: A) => void): void {
    const again = () => {
      reader.isReading = false
      this.wake()
    }
    this.run(
      effect.pipe(
        Effect.flatMap((result) => Effect.try({ try: () => take(result), catch: (error) => error as Error })),
        Effect.map(again),
        Effect.catch((error) =>
          Effect.andThen(
            Effect.logError("a stream cannot be read; retrying", { stream: this.name, error: error.message }),
            Effect.sync(() => void this.turns.time.after(readRetryMs, again))
          )
        )
      )
    )
  }

  /** Streams are read by consumers alone: the channel refuses basic.get. */
  get(_noAck: boolean, callback: GetCallback): void {
    callback(undefined, false, undefined, 0)
  }

  ack(delivery: Delivery): void {
    const settled = delivery as StreamDelivery
    if (settled.isSettled) return
    settled.isSettled = true
    settled.reader.unsettled--
    this.wake()
  }

  reject(delivery: Delivery): void {
    this.ack(delivery)
  }

  release(delivery: Delivery): void {
    this.ack(delivery)
  }

  whenSettled(callback: (isDurable: boolean) => void): void {
    queueMicrotask(() => callback(true))
  }

  /** Nothing can be taken out of a stream: the channel refuses queue.purge. */
  purge(): number {
    return 0
  }

  touch(): void {}

  configure(settings: QueueSettings): void {
    this.settings = settings
    this.more.topic?.configure(settings)
  }

  remove(): { readonly ready: number; readonly done: Effect.Effect<void, StorageError> } {
    const { ready } = this.counts()
    this.isRemoved = true
    this.stopListening()
    this.cancelReaders()
    return { ready, done: this.removeShard }
  }

  private cancelReaders(): void {
    const readers = [...this.readers]
    this.readers.clear()
    this.turns.add({
      takeTurn: () => {
        for (const reader of readers) if (reader.isActive) reader.consumer.cancelled("deleted")
      }
    })
  }
}
