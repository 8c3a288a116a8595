/**
 * One partition of a topic that is bound to an MQTT filter. It takes in what is published over MQTT, and gives subscribers and queues what
 * others (a Kafka producer) append to it.
 *
 * Invariants
 * - What was published over MQTT has reached its subscribers then: its batches are marked as routed, and passed over here.
 * - Everything before `settled` has been given to subscribers and queues, and is in the MQTT log where a persistent one wants it. Reading goes on
 *   only when all that was read is: the partition's own log holds what has to wait.
 * - One read is relayed in slices, with other work between them: a small compressed batch can hold millions of records.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { crc32c } from "@effectmq/bytes/Crc32c"
import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import { batchIsRouted, routedAttribute } from "@effectmq/schemas/record/RecordBatch"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { decompressBatch } from "@effectmq/storage/DecompressBatch"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import { withinReserve } from "@effectmq/storage/shards/withinReserve"
import type * as Effect from "effect/Effect"
import { PublishRules } from "../topics/core/PublishRules.js"
import { streamTopicOf } from "../topics/core/StreamTopic.js"
import type { PendingTake } from "../routing/core/StreamBinding.js"
import type { Takers } from "./Takers.js"
import type { Message } from "../messages/Message.js"
import { appendForClients } from "../messages/MessageRecord.js"
import type { Acknowledger, PendingPublish } from "../routing/Publish.js"
import { ShardFollower } from "@effectmq/topics/ShardFollower"
import { ShardWriter } from "@effectmq/topics/ShardWriter"
import { sourceIdOfMessage } from "../messages/sourceIdOfMessage.js"
import { streamKeyOf, streamMessage } from "./StreamRecord.js"
import type { Time } from "@effectmq/runtime/clock/Time"

const plainRules = new PublishRules()

/** The MQTT subscribers of the tenant. */
export interface StreamReaders {
  /** Absent: no record is rewritten. */
  readonly recordRules?: PublishRules
  readonly isBroadcastQueueFull?: boolean
  /** Whether anybody is subscribed to the topic. */
  wants(topic: string): boolean
  /**
   * Gives them a message that no publish brought; answers whether `acknowledger` will be told when it is stored for those who are
   * persistent. `isAgain`: storing it has failed before, all else was done.
   */
  relay(message: Message, acknowledger: Acknowledger, token: number, isAgain: boolean): boolean
}

export interface StreamPlace {
  /** Name of the stored topic. */
  readonly topic: string
  readonly filter: string
}

interface Append {
  readonly message: Message
  readonly publish: PendingPublish | undefined
}

/** The records of one read that have not been relayed yet. */
interface Backlog {
  readonly readers: StreamReaders
  readonly batches: Array<Uint8Array>
  readonly from: number
  readonly until: number
  /** In the batch that is being relayed. */
  cursor: RecordCursor | undefined
}

/** Only a publisher with a persistent session can send a QoS 2 message again. */
const isExactlyOnce = ({ origin, qos }: Message): boolean => qos === 2 && origin !== undefined

const retryMs = 1000
/** A slice ends after this many records and headers, or when the scheduler ends its step. */
const sliceSizeMax = 4096
const sizePerClockCheck = 32
/** Unpacking so many bytes counts as one record. */
const unpackedBytesPerRecord = 1024
/** No further slice begins while so many messages wait to be stored. */
const unstoredMax = 16_384

export class StreamPartition implements Acknowledger {
  private readonly writer: ShardWriter<Append>
  private follower: ShardFollower | undefined
  /** Messages that wait to be stored for persistent subscribers, by their offsets. */
  private readonly waiting = new Map<number, Message>()
  /** Messages that queues have not stored yet. */
  private untakenCount = 0
  private readonly taken: PendingTake = {
    isAccepted: true,
    done: (error) => {
      if (error !== undefined && this.takers !== undefined) this.takers.refusedCount++
      if (--this.untakenCount === 0) this.proceed()
    }
  }
  private backlog: Backlog | undefined
  private isSliceScheduled = false
  private isStopped = false
  private safePosition = 0
  private readers: StreamReaders | undefined
  /** Appends of QoS 0 messages that failed. */
  failedCount = 0
  /** Why the last of them failed. */
  failure: string | undefined
  /** Batches of others whose records cannot be read. */
  unreadableCount = 0
  /** QoS 2 messages that are on their way through `target`. A successor with the same target shares the count. */
  exactlyOnce = { count: 0 }
  /** Appends through `target` whose publishers wait for an answer. A successor with the same target shares the count. */
  awaited = { count: 0 }
  /** Distinguishes its records from those of every other partition, and of an earlier topic of the same name. */
  sourceName = ""
  /** Its number in its topic. */
  index = 0
  /** It adds itself to this set when `settled` or a count may change. The owner removes it, but not while it `isWaiting`. */
  changed: Set<StreamPartition> | undefined
  private reportedCount = 0
  private begunCount = 0
  private finishedCount = 0

  constructor(
    readonly shard: Shard,
    private readonly time: Time,
    /** May change. */
    public place: StreamPlace,
    /** Another node has it. */
    readonly isRemote = false,
    private readonly takers?: Takers,
    /** What appends go through. */
    readonly target: Shard = shard,
    compression?: ShardWriter<Append>["compression"]
  ) {
    this.writer = new ShardWriter<Append>(
      withinReserve(target),
      time,
      encodeAppend,
      (appends, baseOffset, error) => this.appended(appends, baseOffset, error),
      undefined,
      { attributes: routedAttribute },
      sourceIdOfAppend
    )
    this.writer.compression = compression
  }

  /** Whether appends go through an appender that finds the partition's owner, which may be this node again. */
  get isForwarding(): boolean {
    return this.isRemote || this.target !== this.shard
  }

  /** `publish.done` follows where one is given. */
  append(message: Message, publish: PendingPublish | undefined): void {
    if (isExactlyOnce(message)) this.exactlyOnce.count++
    if (publish !== undefined) this.awaited.count++
    this.begunCount++
    this.writer.append({ message, publish })
  }

  /** See `Streams.watchAppends`. Returns undefined if nothing is under way. */
  watch(): (() => boolean) | undefined {
    const { begunCount } = this
    const hasFinished = () => this.finishedCount >= begunCount && this.waiting.size + this.untakenCount === 0
    return hasFinished() ? undefined : hasFinished
  }

  get unfinishedCount(): number {
    return this.begunCount - this.finishedCount
  }

  /** Appends what has gathered in this tick. */
  flush(): void {
    this.writer.flush()
  }

  /** From now on subscribers get what others append from `position` on. */
  follow(readers: StreamReaders, run: (effect: Effect.Effect<void>) => void, position: number): void {
    const { shard } = this
    this.safePosition = Math.min(Math.max(position, shard.startOffset()), shard.committedOffset())
    const follower = new ShardFollower(shard, this.time, run, this.safePosition, {
      limit: () => {
        // The follower asks whenever it has moved, or is about to.
        this.changed?.add(this)
        return this.isWaiting ? follower.position : shard.committedOffset()
      },
      take: (batches, from, until) => this.take(readers, batches, from, until)
    })
    this.follower = follower
    this.readers = readers
    this.backlog = undefined
    this.isStopped = false
    this.changed?.add(this)
    follower.wake()
  }

  stop(): void {
    this.isStopped = true
    this.follower?.stop()
  }

  /** undefined where it is not followed. */
  get settled(): number | undefined {
    if (!this.isWaiting) this.safePosition = this.follower?.position ?? 0
    return this.follower === undefined ? undefined : this.safePosition
  }

  acknowledged(offset: number, error: StorageError | undefined): void {
    if (error === undefined) {
      this.waiting.delete(offset)
      if (this.waiting.size === 0) this.proceed()
      return
    }
    this.time.after(retryMs, () => {
      const message = this.waiting.get(offset)
      if (message !== undefined && this.readers?.relay(message, this, offset, true) === false)
        this.acknowledged(offset, undefined)
    })
  }

  /** Whether `failedCount` or `unreadableCount` has grown since the last call. */
  takeNewDrops(): boolean {
    const before = this.reportedCount
    this.reportedCount = this.failedCount + this.unreadableCount
    return this.reportedCount > before
  }

  /** Some records that were read are not stored for their receivers yet. */
  get isWaiting(): boolean {
    return this.waiting.size > 0 || this.untakenCount > 0 || this.backlog !== undefined
  }

  /** While the queue of broadcasts is full, a partition relays its next record only when the previous ones are acknowledged. */
  private get isHeldUp(): boolean {
    return this.waiting.size > 0 && this.readers?.isBroadcastQueueFull === true
  }

  private take(readers: StreamReaders, batches: ReadonlyArray<Uint8Array>, from: number, until: number): void {
    this.safePosition = from
    this.backlog = {
      readers,
      batches: batches.filter((batch) => !batchIsRouted(batch)).reverse(),
      from,
      until,
      cursor: undefined
    }
    this.relaySlice(this.backlog, new Steps("messaging.bound-topic"))
  }

  /** Relays the next slice in a later tick if there is room for it, or else reads on if all is stored. */
  private proceed(): void {
    if (this.backlog === undefined) return this.follower?.wake()
    if (this.isSliceScheduled || this.isHeldUp || this.waiting.size + this.untakenCount >= unstoredMax) return
    this.isSliceScheduled = true
    const steps = new Steps("messaging.bound-topic", this.time)
    steps.resume(() => {
      this.isSliceScheduled = false
      if (this.backlog !== undefined && !this.isStopped) this.relaySlice(this.backlog, steps)
    })
  }

  private relaySlice(backlog: Backlog, steps: Steps): void {
    const nowMs = this.time.nowMs()
    for (let size = 0, checkedSize = 0; size < sliceSizeMax && !this.isHeldUp;) {
      if (backlog.cursor === undefined && backlog.batches.length === 0) {
        this.backlog = undefined
        break
      }
      size += this.relayNext(backlog, nowMs)
      if (size - checkedSize < sizePerClockCheck) continue
      checkedSize = size
      if (steps.isTimeOver()) break
    }
    this.proceed()
  }

  /** Opens the next batch, or relays the next record. Returns how much that counts in its slice. */
  private relayNext(backlog: Backlog, nowMs: number): number {
    const { cursor } = backlog
    try {
      if (cursor === undefined) {
        const batch = decompressBatch(backlog.batches.pop() as Uint8Array)
        backlog.cursor = new RecordCursor(batch)
        return 1 + Math.floor(batch.length / unpackedBytesPerRecord)
      }
      if (!cursor.next()) backlog.cursor = undefined
      else if (cursor.offset >= backlog.from && cursor.offset < backlog.until) this.relay(backlog.readers, cursor, nowMs)
      return 1 + cursor.headerCount
    } catch (error) {
      if (!(error instanceof BytesError)) throw error
      backlog.cursor = undefined
      this.unreadableCount++
      return 1
    }
  }

  private relay(readers: StreamReaders, record: RecordCursor, nowMs: number): void {
    const { filter, topic: storedTopic } = this.place
    const { offset } = record
    const { refusal, topic } = (readers.recordRules ?? plainRules).judge(streamTopicOf(filter, storedTopic, streamKeyOf(record)))
    if (refusal !== undefined) return
    const hasSubscribers = readers.wants(topic)
    const hasQueues = this.takers?.wants(topic) === true
    if (!hasSubscribers && !hasQueues) return
    const message = streamMessage(record, topic, nowMs)
    if (message.isExpired(nowMs)) return
    if (hasQueues || this.takers?.mayWant(topic) === true) {
      // A restore, or a shard that has lost its end, gives the offset to another record.
      const checksum = crc32c(message.bytes, message.payloadStart, message.payloadEnd)
      message.sourceId = sourceIdOf("record", this.sourceName, offset, record.timestampMs, topic, checksum)
    }
    if (hasQueues) {
      this.untakenCount++
      this.takers?.giveAll(message, this.taken, false, { topic: storedTopic, partition: this.index, offset })
    }
    if (!hasSubscribers) return
    this.waiting.set(offset, message)
    if (!readers.relay(message, this, offset, false)) this.waiting.delete(offset)
  }

  private appended(appends: ReadonlyArray<Append>, baseOffset: number, error: StorageError | undefined): void {
    const { follower } = this
    this.changed?.add(this)
    this.finishedCount += appends.length
    // Its subscribers have it: there is nothing to read.
    if (error === undefined && follower?.position === baseOffset) follower.position = baseOffset + appends.length
    for (const { message, publish } of appends) {
      if (isExactlyOnce(message)) this.exactlyOnce.count--
      if (publish !== undefined) {
        this.awaited.count--
        publish.done(error)
      } else if (error !== undefined) {
        this.failedCount++
        this.failure = error.message
      }
    }
  }
}

const sourceIdOfAppend = ({ message }: Append) => sourceIdOfMessage(message)

const encodeAppend = (builder: RecordBatchBuilder, append: Append): void => appendForClients(builder, append.message)
