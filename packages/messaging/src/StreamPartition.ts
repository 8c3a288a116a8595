/**
 * One partition of a topic that is bound to an MQTT filter. It takes in what is published over MQTT, and gives subscribers and queues what
 * others (a Kafka producer) append to it.
 *
 * Invariants
 * - What was published over MQTT has reached its subscribers then: its batches are marked as routed, and passed over here.
 * - Everything before `settled` has been given to subscribers and queues, and is in the MQTT log where a persistent one wants it. Reading goes on
 *   only when all that was read is: the partition's own log holds what has to wait.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { batchIsRouted, routedAttribute } from "@effectmq/schemas/record/RecordBatch"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { decompressBatch } from "@effectmq/storage/DecompressBatch"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import type * as Effect from "effect/Effect"
import { PublishRules } from "./core/PublishRules.js"
import { streamTopicOf } from "./core/StreamTopic.js"
import type { PendingTake } from "./core/RouteTable.js"
import type { Takers } from "./internal/Takers.js"
import type { Message } from "./Message.js"
import { appendForClients } from "./MessageRecord.js"
import type { Acknowledger, PendingPublish } from "./Publish.js"
import { ShardFollower } from "./ShardFollower.js"
import { ShardWriter } from "./ShardWriter.js"
import { streamKeyOf, streamMessage } from "./StreamRecord.js"
import type { Time } from "./Time.js"

const plainRules = new PublishRules()

/** The MQTT subscribers of the tenant. */
export interface StreamReaders {
  /** Absent: no record is rewritten. */
  readonly recordRules?: PublishRules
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

const retryMs = 1000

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
      if (--this.untakenCount === 0) this.follower?.wake()
    }
  }
  private safePosition = 0
  private readers: StreamReaders | undefined
  /** Appends of QoS 0 messages that failed. */
  failedCount = 0
  /** Batches of others whose records cannot be read. */
  unreadableCount = 0

  constructor(
    readonly shard: Shard,
    private readonly time: Time,
    /** May change. */
    public place: StreamPlace,
    /** Another node has it. */
    readonly isRemote = false,
    private readonly takers?: Takers,
    /** What appends go through. */
    readonly target: Shard = shard
  ) {
    this.writer = new ShardWriter<Append>(
      target,
      time,
      encodeAppend,
      (appends, baseOffset, error) => this.appended(appends, baseOffset, error),
      undefined,
      { attributes: routedAttribute }
    )
  }

  /** `publish.done` follows where one is given. */
  append(message: Message, publish: PendingPublish | undefined): void {
    this.writer.append({ message, publish })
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
      limit: () => (this.isWaiting ? follower.position : shard.committedOffset()),
      take: (batches, from, until) => this.take(readers, batches, from, until)
    })
    this.follower = follower
    this.readers = readers
    follower.wake()
  }

  stop(): void {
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
      if (this.waiting.size === 0) this.follower?.wake()
      return
    }
    this.time.after(retryMs, () => {
      const message = this.waiting.get(offset)
      if (message !== undefined && this.readers?.relay(message, this, offset, true) === false)
        this.acknowledged(offset, undefined)
    })
  }

  private get isWaiting(): boolean {
    return this.waiting.size > 0 || this.untakenCount > 0
  }

  private take(readers: StreamReaders, batches: ReadonlyArray<Uint8Array>, from: number, until: number): void {
    this.safePosition = from
    for (const batch of batches) {
      if (batchIsRouted(batch)) continue
      try {
        this.relay(readers, decompressBatch(batch), from, until)
      } catch (error) {
        if (!(error instanceof BytesError)) throw error
        this.unreadableCount++
      }
    }
  }

  private relay(readers: StreamReaders, batch: Uint8Array, from: number, until: number): void {
    const { filter, topic: storedTopic } = this.place
    const rules = readers.recordRules ?? plainRules
    const nowMs = this.time.nowMs()
    forEachRecord(batch, (record) => {
      const { offset } = record
      if (offset < from || offset >= until) return
      const { refusal, topic } = rules.judge(streamTopicOf(filter, storedTopic, streamKeyOf(record)))
      if (refusal !== undefined) return
      const hasSubscribers = readers.wants(topic)
      const hasQueues = this.takers?.wants(topic) === true
      if (!hasSubscribers && !hasQueues) return
      const message = streamMessage(record, topic, nowMs)
      if (message.isExpired(nowMs)) return
      if (hasQueues) {
        this.untakenCount++
        this.takers?.giveAll(message, this.taken)
      }
      if (!hasSubscribers) return
      this.waiting.set(offset, message)
      if (!readers.relay(message, this, offset, false)) this.waiting.delete(offset)
    })
  }

  private appended(appends: ReadonlyArray<Append>, baseOffset: number, error: StorageError | undefined): void {
    const { follower } = this
    // Its subscribers have it: there is nothing to read.
    if (error === undefined && follower?.position === baseOffset) follower.position = baseOffset + appends.length
    for (const { publish } of appends) {
      if (publish !== undefined) publish.done(error)
      else if (error !== undefined) this.failedCount++
    }
  }
}

const encodeAppend = (builder: RecordBatchBuilder, append: Append): void => appendForClients(builder, append.message)
