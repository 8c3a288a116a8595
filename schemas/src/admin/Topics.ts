/**
 * `/api/v1/topics`: `GET` lists, `GET`, `PUT` (makes; 409 where it is), `PATCH` and `DELETE /<name>`;
 * `GET /<name>/partitions` tells what each holds, `GET /<name>/records` (`partition`, `from`, `limit`) reads one.
 */
import * as Schema from "effect/Schema"
import { CreateTopic, ConfigureTopic } from "../metadata/MetadataCommand.js"
import { Topic } from "../metadata/Topic.js"

export const TopicList = Schema.Array(Topic)

/** An item of `GET /api/v1/topic-details`. The figures are absent if the owner of a partition has not answered. */
export const TopicDetails = Schema.Struct({
  topic: Topic,
  /** The size of one replica. */
  sizeBytes: Schema.optional(Schema.Int),
  /** Appended records, on average since a recent request. The first request for a topic has no rate. */
  recordsPerSecond: Schema.optional(Schema.Number),
  /** The mirror that keeps the topic read-only. */
  mirror: Schema.optional(Schema.String)
})
export type TopicDetails = typeof TopicDetails.Type

export const TopicDetailsList = Schema.Array(TopicDetails)

const { engine, partitions, retentionMs, retentionBytes, cleanup, durability, mqttFilter, settings } = CreateTopic.fields

export const CreateTopicBody = Schema.Struct({
  engine,
  partitions,
  retentionMs,
  retentionBytes,
  cleanup,
  durability,
  mqttFilter,
  settings,
  /** Absent: as many as the cluster keeps. */
  replicas: CreateTopic.fields.replicas
})
export type CreateTopicBody = typeof CreateTopicBody.Type

/** An absent field stays as it is; null takes a limit or a binding away. */
export const ConfigureTopicBody = Schema.Struct({
  /** What is stored is moved there while the topic is in use. */
  engine: ConfigureTopic.fields.engine,
  partitions: ConfigureTopic.fields.partitions,
  retentionMs: ConfigureTopic.fields.retentionMs,
  retentionBytes: ConfigureTopic.fields.retentionBytes,
  cleanup: ConfigureTopic.fields.cleanup,
  durability: ConfigureTopic.fields.durability,
  mqttFilter: ConfigureTopic.fields.mqttFilter,
  /** All of them anew. */
  settings: ConfigureTopic.fields.settings,
  replicas: ConfigureTopic.fields.replicas
})
export type ConfigureTopicBody = typeof ConfigureTopicBody.Type

export const TopicPartition = Schema.Struct({
  partition: Schema.Int,
  /** First offset that can be read. */
  startOffset: Schema.Int,
  /** One past the last that can be read. */
  endOffset: Schema.Int,
  /** About. */
  sizeBytes: Schema.Int,
  /** With `count=records`: the committed records, which leave out markers, aborted records and gaps. Absent if they could not be counted. */
  records: Schema.optional(Schema.Int),
  /** First offset on the node's disk, where older ones are in the tier. */
  localStartOffset: Schema.optional(Schema.Int)
})
export type TopicPartition = typeof TopicPartition.Type

export const TopicPartitionList = Schema.Array(TopicPartition)

export const TopicRecord = Schema.Struct({
  offset: Schema.Int,
  timestampMs: Schema.Number,
  /** The MQTT topic, where it came by MQTT. */
  key: Schema.String,
  publisher: Schema.String,
  /** Without those that only the broker reads. */
  headers: Schema.optional(Schema.Array(Schema.Struct({ name: Schema.String, value: Schema.String }))),
  /** null: the record has no value. */
  payloadBase64: Schema.NullOr(Schema.String)
})
export type TopicRecord = typeof TopicRecord.Type

/** In offset order; reading goes on at `nextOffset` until that is the end offset. */
export const TopicRecords = Schema.Struct({ records: Schema.Array(TopicRecord), nextOffset: Schema.Int, endOffset: Schema.Int })
export type TopicRecords = typeof TopicRecords.Type
