/**
 * Removes what deleted topics have left in shared stores. The owner of a partition removes it as soon as it sees the deletion, but it may
 * crash first. A manifest that stayed would keep all objects of that owner's log.
 *
 * One node does this for the cluster, from the `DeletedTopic` records. Every step can be repeated, also by two nodes at the same time.
 */
import { groupsOf, isOffline, runsSingleJobs } from "@effectmq/metadata/core/placement/Groups"
import { type Image, nameKey, topicOf } from "@effectmq/metadata/core/image/Image"
import { sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { type DeletedTopic, deletedTopics } from "@effectmq/schemas/metadata/DeletedTopic"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { markerOf } from "@effectmq/storage/shards/MoveMarker"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as Arr from "effect/Array"
import * as Effect from "effect/Effect"
import { storedName, topicOfStored } from "./SharedEngine.js"

/** The owners get this long to remove their own partitions. A removal by another node ends the owner's log. */
const intervalMs = 60_000
/** A record stays this long, because a node that has not seen the deletion yet may still open a partition. */
const keptMs = 10 * 60_000
const removalsAtOnce = 16
const recordsPerChange = 500

const isResponsible = (image: Image, nodeId: number): boolean =>
  !sharesPartitions(image) ||
  groupsOf(image).some((group) => group.owner === nodeId && !isOffline(image, group) && runsSingleJobs(image, group.groupId))

/** `listed` has the shards of the store, by `nameKey`. */
const removeTopic = (store: ShardEngineService, listed: Readonly<Record<string, ReadonlyArray<ShardId>>>, topic: DeletedTopic) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const { name, tenant } = topic
    const stored = { tenant, topic: storedName(topic), partition: 0 }
    const listedAs = (id: ShardId) => listed[nameKey(tenant, id.topic)] ?? []
    // The marker of a move has no time of creation in its name, so it may belong to a newer topic that was moved too.
    // The image must therefore be newer than the listing, and the markers are removed right after it.
    const markers = listedAs(markerOf({ ...stored, topic: name }))
    const image = markers.length > 0 ? yield* metadata.sync : metadata.image()
    if (topicOfStored(image, stored) !== undefined) return
    const ids = [...(topicOf(image, tenant, name)?.formerEngines === undefined ? markers : []), ...listedAs(stored)]
    yield* Effect.validate(ids, (id) => store.remove(id), { concurrency: removalsAtOnce, discard: true }).pipe(
      Effect.mapError(([first]) => first)
    )
    yield* store.definitions?.remove(tenant, stored.topic) ?? Effect.void
  })

const warn = ({ message }: { readonly message: string }) =>
  Effect.logWarning(`the records of a deleted topic are still in the object store; retrying: ${message}`)

/** Returns the topics that could not be removed. */
const removeTopics = (store: ShardEngineService, topics: ReadonlyArray<DeletedTopic>) =>
  Effect.gen(function* () {
    if (topics.length === 0) return []
    const listed = Arr.groupBy(yield* store.list, ({ tenant, topic }) => nameKey(tenant, topic))
    return yield* Effect.filter(topics, (topic) => Effect.isFailure(Effect.tapError(removeTopic(store, listed, topic), warn)))
  }).pipe(Effect.catch((error) => Effect.as(warn(error), topics)))

/** Runs until it is interrupted. */
export const finishDeletions = (stores: ReadonlyArray<ShardEngineService>, nodeId: number) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    let waitedMsByName = new Map<string, number>()
    const pass = Effect.gen(function* () {
      const image = metadata.image()
      const records = isResponsible(image, nodeId) ? Definitions.list(image, deletedTopics, defaultTenant) : []
      waitedMsByName = new Map(records.map(({ name }) => [name, (waitedMsByName.get(name) ?? -intervalMs) + intervalMs]))
      const waitedMs = ({ name }: { readonly name: string }) => waitedMsByName.get(name) ?? 0
      const due = records.filter((record) => waitedMs(record) === intervalMs || waitedMs(record) >= keptMs)
      if (due.length === 0) return
      yield* metadata.sync
      const left = new Set<DeletedTopic>()
      for (const store of stores) {
        const topics = due.flatMap(({ value }) => (value.engines.includes(store.name) ? [value] : []))
        for (const topic of yield* removeTopics(store, topics)) left.add(topic)
      }
      const isConfigured = (engine: string) => stores.some(({ name }) => name === engine)
      const steps = due
        .filter((record) => waitedMs(record) >= keptMs && !left.has(record.value) && record.value.engines.every(isConfigured))
        .map(({ name }) => Definitions.remove(deletedTopics, name))
      for (const some of Arr.chunksOf(steps, recordsPerChange)) yield* Definitions.change(defaultTenant, some)
    })
    return yield* pass.pipe(Effect.catch(warn), Effect.delay(intervalMs), Effect.forever)
  })
