/**
 * A rule on MQTT filters skips the records that a mirror copies from a site with the same rule. When the mirror ends, the outputs for its
 * last records may be missing. The rule then reads those records of the bound topics once.
 */
import type { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import { streamKeyOf } from "@effectmq/messaging/bound/StreamRecord"
import { fixedPartOf, streamTopicOf } from "@effectmq/messaging/topics/core/StreamTopic"
import { matchesFilter } from "@effectmq/messaging/topics/core/TopicFilter"
import { Messaging } from "@effectmq/messaging/Messaging"
import { type Image, topicWithId } from "@effectmq/metadata/core/image/Image"
import { topicsWithFilter } from "@effectmq/metadata/core/image/topicSummaries"
import * as Definitions from "@effectmq/metadata/Definitions"
import { activeMirrorOf } from "@effectmq/metadata/core/image/MirroredTopics"
import { clusterMirrors, mirroredTopics } from "@effectmq/schemas/metadata/ClusterMirror"
import { filterRulesId, sourceJobs } from "@effectmq/schemas/metadata/SourceJob"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { openPartitionIn } from "@effectmq/storage/topics/TopicShard"
import { TopicReader, type TopicRecord } from "@effectmq/topics/TopicReader"
import * as Effect from "effect/Effect"
import { type LogRecord, Outage, outageOf, type Sink } from "../Connector.js"
import { deliverBatch } from "../delivery/deliverBatch.js"
import type { RunningRule } from "./RunningRule.js"
import { handoverOf, runsAtSource, writesOnlyOwnTopics } from "../jobs/secondSite.js"

export const filterRules = { sharedId: filterRulesId }

const filtersOf = ({ compiled }: RunningRule) =>
  compiled.query.sources.flatMap((source) => (source.is === "filter" && source.event === undefined ? [source] : []))

/** Only the fixed parts are compared, because the key of a record can put any levels after that of its topic's filter. */
export const mayOverlap = ({ mqttFilter = "" }: Topic, filter: string): boolean => {
  const [left, right] = [mqttFilter, filter].map((one) => fixedPartOf(one) && `${fixedPartOf(one)}/`)
  return left.startsWith(right) || right.startsWith(left)
}

export const mayReadBound = (rule: RunningRule, topic: Topic): boolean =>
  topic.tenant === rule.job.tenant && filtersOf(rule).some(({ filter }) => mayOverlap(topic, filter))

interface Promoted {
  /** The tables of definitions from which the topics were found. */
  readonly tables: ReadonlyArray<unknown>
  readonly topics: ReadonlyArray<{ readonly topic: Topic; readonly mirrorId: string }>
}

const promotedByBound = new WeakMap<ReadonlyArray<Topic>, Promoted>()
const handedOverByRule = new WeakMap<RunningRule, { readonly promoted: unknown; readonly topics: ReadonlyArray<Topic> }>()

/** The bound topics whose mirror has ended. Every rule asks in every shard group whenever a mirror stores a position, so the result is kept. */
const promotedIn = (image: Image): Promoted["topics"] => {
  const bound = topicsWithFilter(image)
  const tables = [clusterMirrors, mirroredTopics].map(({ kind }) => image.definitions.ofKind(kind))
  const known = promotedByBound.get(bound)
  if (known?.tables.every((table, index) => table === tables[index]) === true) return known.topics
  const topics = bound.flatMap((topic) => {
    const state = Definitions.get(image, mirroredTopics, topic.tenant, topic.name)?.value
    const isSealed = state?.topicId === topic.topicId && state.seals !== undefined
    return isSealed && activeMirrorOf(image, topic) === undefined ? [{ topic, mirrorId: state.mirrorId }] : []
  })
  promotedByBound.set(bound, { tables, topics })
  return topics
}

/** The bound topics whose mirror has ended, and whose copied records the rule has skipped. */
export const handedOverTopicsOf = (image: Image, rule: RunningRule): ReadonlyArray<Topic> => {
  const { settings, tenant } = rule.job
  if (settings.isPaused === true || Definitions.count(image, sourceJobs, tenant) === 0 || filtersOf(rule).length === 0) return []
  const promoted = promotedIn(image)
  const known = handedOverByRule.get(rule)
  if (known?.promoted === promoted) return known.topics
  const topics = promoted.flatMap(({ mirrorId, topic }) =>
    mayReadBound(rule, topic) &&
    runsAtSource(image, tenant, mirrorId, settings.sharedId) &&
    !writesOnlyOwnTopics(image, topic, settings)
      ? [topic]
      : []
  )
  handedOverByRule.set(rule, { promoted, topics })
  return topics
}

interface Group {
  readonly positions: StreamPositions
  readonly isLost: () => boolean
  readonly isLeft: () => boolean
}

/** A message of a filter has no key, partition or offset. */
const fieldsOfMessage = ({ timestampMs, topic }: LogRecord) => ({ topic, timestamp: timestampMs })

/** Gives the rule the copied records after the source's position, and ends. */
export const finishHandover = (rule: RunningRule, given: Topic, partition: number, { isLeft, isLost, positions }: Group) =>
  Effect.gen(function* () {
    const { job } = rule
    const image = job.host.metadata.image()
    const topic = topicWithId(image, job.tenant, given.name, given.topicId)
    const handover = topic && handoverOf(image, topic, partition, filterRules)
    if (topic === undefined || handover === undefined) return
    const { mqttFilter = "", name, topicId } = topic
    // The key omits the run id, so a rule that is defined again does not repeat the records.
    const key = `site-${job.settings.sharedId}/filters`
    let from = Math.max(handover.offset, positions.get(topicId, partition, key) ?? 0)
    if (from >= handover.until) return
    const shard = yield* openPartitionIn(yield* (yield* ShardEngines).engine(topic.engine), topic, partition)
    const [reader, messaging, filters] = [new TopicReader(topic, partition, shard), yield* Messaging, filtersOf(rule)]
    const sink = rule.connector([], isLeft, fieldsOfMessage).sink as Sink
    const admitted = Effect.suspend(() => {
      const [refusal] = filters.flatMap((filter) => rule.refusalOfFilter(filter) ?? [])
      return refusal === undefined ? Effect.void : Effect.fail(new Outage(refusal))
    })
    const matching = (record: TopicRecord): ReadonlyArray<LogRecord> => {
      const named = streamTopicOf(mqttFilter, name, streamKeyOf(record))
      const { refusal, topic: rewritten = named } = messaging.recordRules().judge(named)
      const isWanted = refusal === undefined && filters.some(({ filter }) => matchesFilter(filter, rewritten))
      if (!isWanted || record.offset >= handover.until) return []
      return [Object.assign(record, { topic: rewritten, value: record.value ?? Buffer.alloc(0) })]
    }
    while (from < handover.until) {
      const read = yield* reader.read(Math.max(from, shard.startOffset()), sink)
      const batch = { name, logId: String(handover.id), partition, from, records: read.records.flatMap(matching) }
      if (batch.records.length > 0) yield* deliverBatch(job, sink, batch, { admitted, isLost, pass: () => {} })
      from = read.nextOffset > from ? Math.min(read.nextOffset, handover.until) : handover.until
      yield* positions.store(topicId, partition, from, key)
      yield* nextTurnOf("rules.filter-handover")
    }
  }).pipe(Effect.mapError(outageOf))
