/**
 * Appends the broker's own records to stored topics, wherever their partitions are: one batch for each partition and tick.
 */
import { topicOf } from "@effectmq/metadata/core/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import { compacts, type Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { type Content, type PublishDone, payloadBytesMax, type Sender, settleRefusal, unavailable } from "../BrokerPublisher.js"
import { keyPartition } from "../core/keyPartition.js"
import type { PublishRules } from "../core/PublishRules.js"
import { streamTopicOf } from "../core/StreamTopic.js"
import { headerBytes, headerText } from "../MessageHeaders.js"
import type { Pipeline } from "../Pipeline.js"
import { Draft, type Refusal } from "../pipeline/Draft.js"
import { ShardWriter } from "../ShardWriter.js"
import type { Time } from "../Time.js"
import { mayWriteTopic } from "../TopicRights.js"

class OwnRecord extends Draft {
  constructor(
    private readonly stored: Topic,
    private readonly givenKey: Buffer | undefined,
    readonly content: Content,
    private readonly mayPublish: (mqttTopic: string) => boolean,
    readonly done: PublishDone
  ) {
    super()
  }

  protected readKey(): Buffer | undefined {
    return this.givenKey
  }

  protected readPayload(): Buffer | undefined {
    return this.content.payload
  }

  protected readHeaders(): ReadonlyArray<RecordHeader> {
    return this.content.headers
  }

  get topic(): string {
    const { mqttFilter, name } = this.stored
    return mqttFilter === undefined ? name : streamTopicOf(mqttFilter, name, headerText(this.key) || undefined)
  }

  check(): Refusal | undefined {
    const { cleanup, mqttFilter, name } = this.stored
    if ((this.payload?.length ?? 0) > payloadBytesMax) return { code: "too-large", reason: "the record is too large" }
    if (compacts(cleanup) && this.key === undefined) return { code: "invalid", reason: `the compacted topic ${name} needs a key` }
    if (mqttFilter === undefined || this.mayPublish(this.topic)) return undefined
    return { code: "denied", reason: `no right to publish to ${this.topic}` }
  }
}

export interface TopicWriterParts {
  readonly metadata: MetadataService
  readonly pipeline: Pipeline
  readonly time: Time
  readonly run: (effect: Effect.Effect<void>) => void
  recordRules(): PublishRules
  open(topic: Topic, partition: number): Effect.Effect<Shard, StorageError>
}

/** The records that wait while the partition opens, then its writer. */
type Slot = Array<OwnRecord> | ShardWriter<OwnRecord>

export class TopicWriters {
  /** A topic that changes is another object, and is opened anew. */
  private readonly slotsByTopic = new WeakMap<Topic, Array<Slot | undefined>>()
  /** Records without a key share a partition for one tick. */
  turn = 0

  constructor(private readonly parts: TopicWriterParts) {}

  append(sender: Sender, name: string, key: string | Uint8Array | undefined, content: Content, done: PublishDone): void {
    const { metadata, pipeline, recordRules } = this.parts
    const { cause = "publish", clientId, permissions, tenant, user } = sender
    const topic = isReservedTopic(name) ? undefined : topicOf(metadata.image(), tenant, name)
    if (topic === undefined) return done({ code: "missing", reason: `there is no topic ${name}` })
    if (permissions !== undefined && !mayWriteTopic(permissions, topic)) {
      return done({ code: "denied", reason: `no right to write the topic ${name}` })
    }
    const mayPublish = (mqttTopic: string) => recordRules().judge(mqttTopic, { permissions }).refusal === undefined
    const record = new OwnRecord(topic, key === undefined ? undefined : headerBytes(key), content, mayPublish, done)
    let refusal = record.check()
    if (refusal === undefined && pipeline.isActive && sender.skipsInterceptors !== true) {
      refusal = pipeline.intercept({ tenant, protocol: "kafka", cause, destination: name, clientId, user }, [record])
    }
    if (refusal !== undefined) return settleRefusal(refusal, done)
    const partition = record.key === undefined ? this.turn % topic.partitions : keyPartition(record.key, topic.partitions)
    const slots = this.slotsByTopic.get(topic) ?? []
    const slot = slots[partition]
    if (slot instanceof ShardWriter) slot.append(record)
    else if (slot !== undefined) slot.push(record)
    else {
      this.slotsByTopic.set(topic, slots)
      this.open(topic, partition, slots, [record])
    }
  }

  private open(topic: Topic, partition: number, slots: Array<Slot | undefined>, waiting: Array<OwnRecord>): void {
    const { open, run, time } = this.parts
    slots[partition] = waiting
    const encode = (builder: RecordBatchBuilder, { content, headers, key, payload }: OwnRecord) =>
      void builder.append(content.timestampMs ?? time.nowMs(), key, payload, headers)
    const finish = (records: ReadonlyArray<OwnRecord>, error: StorageError | undefined) => {
      const failure = error && unavailable(`topic ${topic.name}: ${error.message}`)
      if (failure !== undefined && !Array.isArray(slots[partition])) slots[partition] = undefined
      for (const { done } of records) done(failure)
    }
    run(
      Effect.match(open(topic, partition), {
        onFailure: (error) => {
          slots[partition] = undefined
          finish(waiting, error)
        },
        onSuccess: (shard) => {
          const writer = new ShardWriter(shard, time, encode, (records, _, error) => finish(records, error))
          slots[partition] = writer
          for (const record of waiting) writer.append(record)
        }
      })
    )
  }
}
