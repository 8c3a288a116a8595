/**
 * Gives one subscriber the records of a bound topic from a time on, as fast as it takes them, and then those that are appended.
 *
 * Old and new records come from the same read of the log, so there is no moment of changing over, and no gap or duplicate.
 * Invariant: it holds the messages of one read of one partition.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import type { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import { inTurnWithRoom } from "@effectmq/runtime/scheduler/turns"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { headerName } from "@effectmq/schemas/record/Headers"
import type { Shard } from "@effectmq/storage/Shard"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { PublishRules } from "../topics/core/PublishRules.js"
import { streamTopicOf } from "../topics/core/StreamTopic.js"
import { matchesFilter } from "../topics/core/TopicFilter.js"
import { Message } from "../messages/Message.js"
import { propertiesOfHeaders } from "../messages/MessageHeaders.js"
import { expiryOf, streamKeyOf } from "./StreamRecord.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import { TopicReader, type TopicRecord } from "@effectmq/topics/TopicReader"

/** The place at which a replay continues in another shard group. It travels as JSON. */
export interface ReplayPosition {
  readonly topicId: Topic["topicId"]
  /** The next offset to deliver in each partition, or null if the partition has not been read. */
  readonly offsets: ReadonlyArray<number | null>
}

export interface ReplayRequest {
  readonly filter: string
  readonly sinceMs: number
  readonly from?: ReplayPosition | undefined
  mayRead(topic: Topic): boolean
  hasRoom(): boolean
  deliver(message: Message): void
  /** The topic is gone, or may no longer be read. The replay has stopped. */
  ended(reason: "gone" | "denied"): void
}

export interface ReplaySource {
  readonly time: Time
  /** Shared by the tenant's replays, so that only a few of them wait in the scheduler at once. */
  readonly turns: FairQueue
  readonly topicId: Topic["topicId"]
  /** Returns undefined once the topic is deleted or has another filter. */
  topic(): Topic | undefined
  /** Returns undefined if another shard group has the partition, or it is not open yet. */
  localShard(partition: number): Shard | undefined
  remoteShard(topic: Topic, partition: number): Effect.Effect<Shard | undefined, StorageError>
  rules(): PublishRules | undefined
}

const jobName = "messaging.topic-replay"
const readLimits = { recordsMax: 500, bytesMax: 256 * 1024 }
/** Reads of one partition in a row. They can share a fetched batch. */
const readsInRowMax = 16
/** The partitions of other nodes are polled. The pause doubles while nothing arrives. */
const idleBackoff = { firstMs: 10, maxMs: 1000 }
const noBytes = Buffer.alloc(0)

interface WaitingMessage {
  readonly message: Message
  readonly partition: number
  readonly offset: number
}

export class TopicReplay {
  isStopped = false
  private readonly waiting = new Fifo<WaitingMessage>()
  private readonly positions: Array<number | null | undefined>
  /** Ends the wait that the reader is in. */
  private wake: (() => void) | undefined

  constructor(
    private readonly source: ReplaySource,
    private readonly request: ReplayRequest
  ) {
    this.positions = [...(request.from?.offsets ?? [])]
  }

  position(): ReplayPosition {
    const offsets = Array.from(this.positions, (offset) => offset ?? null)
    const next = this.waiting.peek()
    if (next !== undefined) offsets[next.partition] = next.offset
    return { topicId: this.source.topicId, offsets }
  }

  /** To be called whenever the subscriber may have room. */
  pump(): void {
    const { request, waiting } = this
    if (waiting.size === 0) return
    while (waiting.size > 0 && !this.isStopped && request.hasRoom()) request.deliver((waiting.shift() as WaitingMessage).message)
    if (waiting.size === 0) this.wake?.()
  }

  stop(): void {
    this.isStopped = true
    this.wake?.()
  }

  /** Stops if the topic is gone or may no longer be read, and otherwise returns it. */
  check(): Topic | undefined {
    if (this.isStopped) return undefined
    const topic = this.source.topic()
    if (topic !== undefined && this.request.mayRead(topic)) return topic
    this.stop()
    this.request.ended(topic === undefined ? "gone" : "denied")
    return undefined
  }

  /** Runs until it is stopped. A partition that cannot be read is tried again from the same position. */
  get run(): Effect.Effect<void, never, ShardEngines> {
    return Effect.gen({ self: this }, function* () {
      let idleRounds = 0
      for (let topic = this.check(); topic !== undefined; topic = this.check()) {
        let hasRead = false
        for (let partition = 0; partition < topic.partitions && !this.isStopped; partition++) {
          const read = Effect.catch(this.readPartition(topic, partition), (error) =>
            Effect.as(Effect.logDebug("a replay waits for its partition", error), false)
          )
          hasRead = (yield* read) || hasRead
        }
        idleRounds = hasRead ? 0 : idleRounds + 1
        yield* this.pause(topic, backoffMs(idleBackoff, idleRounds))
      }
    })
  }

  /** Returns whether there was anything to read. */
  private readPartition(topic: Topic, partition: number) {
    return Effect.gen({ self: this }, function* () {
      const { positions, request, source } = this
      const shard = source.localShard(partition) ?? (yield* source.remoteShard(topic, partition))
      if (shard === undefined) return false
      const known = positions[partition] ?? (yield* source.turns.run(shard.offsetForTimestamp(request.sinceMs)))
      // A restart empties a topic in memory, and its offsets begin again.
      const isEmptied = topic.engine === "memory" && known > shard.committedOffset()
      const from = isEmptied ? shard.startOffset() : Math.max(known, shard.startOffset())
      let position = (positions[partition] = from)
      const reader = new TopicReader(topic, partition, shard)
      for (let left = readsInRowMax; left > 0 && position < shard.committedOffset(); left--) {
        const read = yield* source.turns.run(this.readOnce(reader, topic, partition, position))
        if (read === undefined) break
        position = read.nextOffset
        if (this.waiting.size > 0) yield* this.until(() => [])
        if (!read.isFull) break
      }
      return position > from
    })
  }

  /** Reads, and delivers what the subscriber has room for, as one step of long work. Returns undefined if the replay has stopped. */
  private readOnce(reader: TopicReader, topic: Topic, partition: number, position: number) {
    return Effect.gen({ self: this }, function* () {
      const nextTurn = Effect.callback<void>((resume) => inTurnWithRoom(jobName, () => resume(Effect.void), this.source.time))
      yield* nextTurn
      if (this.isStopped) return undefined
      const read = yield* reader.read(position, readLimits)
      yield* nextTurn
      if (this.check() === undefined) return undefined
      for (const record of read.records) this.take(topic, partition, record)
      this.positions[partition] = read.nextOffset
      this.pump()
      return { isFull: read.isFull, nextOffset: read.nextOffset }
    })
  }

  private take({ mqttFilter = "", name }: Topic, partition: number, record: TopicRecord): void {
    const named = streamTopicOf(mqttFilter, name, streamKeyOf(record))
    const header = (wanted: string) => record.headers.find((one) => one.name === wanted)?.value?.toString()
    // The topic of a message from MQTT has passed the rules already.
    const verdict = header(headerName.qos) === undefined ? this.source.rules()?.judge(named) : undefined
    const topic = verdict?.topic ?? named
    if (verdict?.refusal !== undefined || !matchesFilter(this.request.filter, topic)) return
    const { headers, value = noBytes } = record
    const nowMs = this.source.time.nowMs()
    const properties = propertiesOfHeaders(headers, value)
    const publisher = header(headerName.publisher) ?? ""
    const message = new Message(
      topic,
      value,
      0,
      value.length,
      1,
      false,
      properties,
      nowMs,
      expiryOf(headers),
      publisher,
      undefined
    )
    if (!message.isExpired(nowMs)) this.waiting.push({ message, partition, offset: record.offset })
  }

  /** A commit to a local partition ends the pause early. */
  private pause({ partitions }: Topic, ms: number): Effect.Effect<void> {
    const { source } = this
    const shards = Array.from({ length: partitions }, (_, partition) => source.localShard(partition))
    return this.until((wake) => [source.time.after(ms, wake), ...shards.flatMap((shard) => shard?.onCommitted(wake) ?? [])])
  }

  /** `listen` returns how to stop its listeners. `pump` and `stop` end the wait too. */
  private until(listen: (wake: () => void) => ReadonlyArray<() => void>): Effect.Effect<void> {
    return Effect.callback((resume) => {
      if (this.isStopped) return resume(Effect.void)
      const wake = () => {
        this.wake = undefined
        for (const stop of stops) stop()
        // Not within the call of a shard or of the subscriber.
        resume(Effect.yieldNow)
      }
      const stops = listen(wake)
      this.wake = wake
    })
  }
}
