/**
 * Appends the broker's own records to stored topics, wherever their partitions are: one batch for each partition and tick.
 */
import { isSourceId } from "@effectmq/eventsource/deduplication/SourceId"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { outcomeOf } from "@effectmq/storage/WriteOutcome"
import { type Content, type Destination, type PublishDone, type Sender, settleRefusal, writeFailed } from "./BrokerPublisher.js"
import type { PartitionWriters } from "@effectmq/topics/PartitionWriters"
import { RecordDraft } from "../pipeline/RecordDraft.js"
import { keyPartition } from "@effectmq/topics/keyPartition"
import type { PublishRules } from "../topics/core/PublishRules.js"
import { headerBytes } from "../messages/MessageHeaders.js"
import type { Pipeline } from "../pipeline/Pipeline.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import { mayWriteTopic } from "../topics/TopicRights.js"

export interface TopicWriterParts {
  readonly metadata: MetadataService
  readonly pipeline: Pipeline
  readonly time: Time
  readonly writers: PartitionWriters
  recordRules(): PublishRules
}

export class TopicWriters {
  /** Records without a key share a partition for one tick. */
  turn = 0

  constructor(private readonly parts: TopicWriterParts) {}

  append(sender: Sender, destination: Extract<Destination, { to: "topic" }>, content: Content, done: PublishDone): void {
    const { key, partition: asked = -1, topic: name } = destination
    const { metadata, pipeline, recordRules, time } = this.parts
    const { cause = "publish", clientId, permissions, tenant, user } = sender
    const topic = isReservedTopic(name) ? undefined : topicOf(metadata.image(), tenant, name)
    if (topic === undefined) return done({ code: "missing", reason: `there is no topic ${name}` })
    if (permissions !== undefined && !mayWriteTopic(permissions, topic)) {
      return done({ code: "denied", reason: `no right to write the topic ${name}` })
    }
    const mayPublish = (mqttTopic: string) => recordRules().judge(mqttTopic, { permissions }).refusal === undefined
    const { headers, payload: value, timestampMs = time.nowMs() } = content
    const given = { timestampMs, key: key === undefined ? undefined : headerBytes(key), value, headers }
    const sourceId = isSourceId(content.sourceId) ? content.sourceId : undefined
    const record = new RecordDraft(topic, given, mayPublish, sourceId)
    let refusal = record.check()
    if (refusal === undefined && pipeline.isActive && sender.skipsInterceptors !== true) {
      const source = { tenant, protocol: "kafka", cause, destination: name, clientId, user, isFromBroker: true } as const
      refusal = pipeline.intercept(source, [record])
    }
    if (refusal !== undefined) return settleRefusal(refusal, done)
    // A repeat must reach the partition that has the first copy.
    const turn = sourceId === undefined ? this.turn : sourceId.charCodeAt(0) * 256 + sourceId.charCodeAt(1)
    const usual = record.key === undefined ? turn % topic.partitions : keyPartition(record.key, topic.partitions)
    const partition = Number.isInteger(asked) && asked >= 0 && asked < topic.partitions ? asked : usual
    this.parts.writers.append(
      topic,
      partition,
      [record.result()],
      (error) => done(error && writeFailed(`topic ${name}: ${error.message}`, outcomeOf(error))),
      sourceId
    )
  }
}
