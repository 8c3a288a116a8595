/**
 * `GET /topic-details`: topics with their sizes and rates. Topics are measured only while clients request this list.
 */
import { isInternalTopic } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { activeMirrorOf } from "@effectmq/metadata/core/image/MirroredTopics"
import type { TopicDetails } from "@effectmq/schemas/admin/Topics"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { Cache } from "@effectmq/runtime/caches/Cache"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { forEachInSteps, slicesOf } from "@effectmq/runtime/scheduler/inSteps"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { type PartitionEnds, type TopicPartition, topicPartitions } from "@effectmq/topics/TopicPartitions"
import { shardOf } from "@effectmq/topics/TopicReader"
import * as Effect from "effect/Effect"
import { badRequest, knownTenant, ok } from "../http/AdminRequest.js"
import { pageOf } from "../http/NamePages.js"
import { handle } from "../http/handle.js"
import { Samples } from "../monitoring/Rates.js"

/** The most partitions that one request measures. */
const partitionsMax = 20_000
/** Measuring opens a partition, which takes several requests in an object store. */
const sharedPartitionsMax = 1000
const partitionsPerStep = 256
/** Topics that are not measured within this time are listed without figures. */
const measureMsMax = 6000
const samplesBytes = 400

/** The dashboard asks again after 30 s at the latest. */
const samplesByTopic = new Cache<Topic, Samples>({ bytesMax: 2 * partitionsMax * samplesBytes, idleMs: 40_000 })

const endsOfLocal = ([topic, partition]: TopicPartition) =>
  Effect.match(shardOf(topic, partition), {
    onFailure: ({ message }): PartitionEnds => message,
    onSuccess: (shard) => ({
      startOffset: shard?.startOffset() ?? 0,
      endOffset: shard?.committedOffset() ?? 0,
      sizeBytes: shard?.sizeBytes() ?? 0
    })
  })

const rateOf = (topic: Topic, records: number): number | undefined => {
  const earlier = samplesByTopic.get(topic)
  const samples = earlier ?? new Samples()
  if (earlier === undefined) samplesByTopic.set(topic, samples, samplesBytes)
  const changes = samples.changesOf({ records }, performance.now())
  return earlier && Math.max(0, changes.records)
}

type Figures = Pick<TopicDetails, "recordsPerSecond" | "sizeBytes">

/** Leaves out each topic that has a partition without an answer. */
const measure = (topics: ReadonlyArray<Topic>) =>
  Effect.gen(function* () {
    const service = yield* topicPartitions
    const wanted: Array<TopicPartition> = []
    const sharedEngines = (yield* ShardEngines).all.flatMap(({ isShared, name }) => (isShared === true ? [name] : []))
    const isShared = ({ engine }: Topic) => sharedEngines.includes(engine)
    const want = (some: ReadonlyArray<Topic>, countMax: number): void => {
      const lengthMax = wanted.length + countMax
      for (const topic of some)
        if (wanted.length + topic.partitions <= lengthMax) for (let at = 0; at < topic.partitions; at++) wanted.push([topic, at])
    }
    want(
      topics.filter((topic) => !isShared(topic)),
      partitionsMax
    )
    want(topics.filter(isShared), sharedPartitionsMax)
    const figuresByTopic = new Map<Topic, Figures>()
    let sum = { partitions: 0, records: 0, sizeBytes: 0 }
    const add = ([topic, partition]: TopicPartition, ends: PartitionEnds): void => {
      if (partition === 0) sum = { partitions: 0, records: 0, sizeBytes: 0 }
      if (typeof ends === "string" || ends.sizeBytes === undefined) return
      sum.records += ends.endOffset
      sum.sizeBytes += ends.sizeBytes
      if (++sum.partitions === topic.partitions)
        figuresByTopic.set(topic, { sizeBytes: sum.sizeBytes, recordsPerSecond: rateOf(topic, sum.records) })
    }
    const step = (some: ReadonlyArray<TopicPartition>) =>
      service.sizesOf === undefined
        ? forEachInSteps("admin.list-topic-details", some, (one) => Effect.map(endsOfLocal(one), (ends) => add(one, ends)))
        : Effect.map(service.sizesOf(some), (found) => {
            for (const [at, ends] of found.entries()) add(some[at], ends)
          })
    yield* Effect.timeoutOption(
      forEachInSteps("admin.list-topic-details", slicesOf(wanted, partitionsPerStep), step),
      measureMsMax
    )
    return figuresByTopic
  })

export const listTopicDetails = handle(coreRoutes, "GET /topic-details", function* (request) {
  const { order = "name", ...page } = yield* request.query()
  const tenant = yield* knownTenant(page.tenant)
  if (order !== "name" && page.after !== undefined) return yield* badRequest("after needs the order of names")
  const image = (yield* Metadata).image()
  const isWanted = (topic: Topic) => topic.tenant === tenant && !isInternalTopic(topic.name)
  const limit = order === "name" ? page.limit : partitionsMax + 1
  const { items } = yield* pageOf(image.topicsByName.values(), ({ name }) => name, { ...page, limit }, isWanted)
  if (order !== "name" && items.reduce((sum, { partitions }) => sum + partitions, 0) > partitionsMax)
    return yield* badRequest(`at most ${partitionsMax} partitions can be sorted by ${order}: search for a part of the name first`)
  const figuresByTopic = yield* measure(items)
  const details = items.map((topic): TopicDetails => ({ topic, ...figuresByTopic.get(topic) }))
  const figure = order === "size" ? "sizeBytes" : "recordsPerSecond"
  if (order !== "name") details.sort((left, right) => (right[figure] ?? -1) - (left[figure] ?? -1))
  return ok(details.slice(0, page.limit).map((one) => ({ ...one, mirror: activeMirrorOf(image, one.topic)?.name })))
})
