/**
 * Keeps the definitions of topics beside their data, where their engine has a place for them, and opens what another cluster left.
 *
 * Invariant: a definition goes only when its topic does. One that this cluster does not know stays: it may be why somebody came.
 */
import { haveGroupsChanged, runsSingleJobs } from "@effectmq/metadata/core/placement/Groups"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { type Image, nameKey, topicOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { OpenedTopic } from "@effectmq/schemas/admin/Storage"
import type { EngineName } from "@effectmq/schemas/Ids"
import { deletedTopics } from "@effectmq/schemas/metadata/DeletedTopic"
import { Topic } from "@effectmq/schemas/metadata/Topic"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import type { TopicDefinition, TopicDefinitions } from "@effectmq/storage/ports/TopicDefinitions"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Layer from "effect/Layer"
import * as Queue from "effect/Queue"
import * as Schedule from "effect/Schedule"
import * as Schema from "effect/Schema"
import { storedName, topicOfStored } from "../sharedStores/SharedEngine.js"

const putsAtOnce = 8
const retryMs = 10_000

/** As it lies beside the data. `clusterId` tells a topic that this cluster deleted from one that it never had. */
const Kept = Schema.Struct({ clusterId: Schema.String, topic: Topic })
type Kept = typeof Kept.Type

const keptOf = ({ definition }: TopicDefinition): Kept | undefined =>
  Result.getOrUndefined(Schema.decodeUnknownResult(Kept)(definition))

interface Keeping {
  readonly engine: EngineName
  readonly definitions: TopicDefinitions
}

const keeping = (engines: ReadonlyArray<ShardEngineService>): ReadonlyArray<Keeping> =>
  engines.flatMap(({ definitions, name }) => (definitions === undefined ? [] : [{ engine: name, definitions }]))

/** What an engine has, as text by the topic's stored name. */
type Known = Map<string, string>

const look = ({ definitions, engine }: Keeping, image: Image): Effect.Effect<Known, StorageError> =>
  Effect.gen(function* () {
    const known: Known = new Map()
    for (const one of yield* definitions.list) {
      const kept = keptOf(one)
      if (kept?.clusterId !== image.cluster?.clusterId) continue
      // A cluster that was restored has its old id, and does not know the topics that were made after its backup.
      const isUnknown = topicOfStored(image, { ...one, partition: 0 })?.engine !== engine
      if (isUnknown && definitions.hasShards !== undefined && (yield* definitions.hasShards(one.tenant, one.topic))) continue
      known.set(nameKey(one.tenant, one.topic), JSON.stringify(kept))
    }
    return known
  })

/** Makes the definitions what the image says. */
const follow = ({ definitions, engine }: Keeping, known: Known, image: Image): Effect.Effect<void, StorageError> =>
  Effect.gen(function* () {
    const clusterId = image.cluster?.clusterId ?? ""
    const names = new Set<string>()
    const changed: Array<readonly [name: string, text: string, definition: Kept]> = []
    yield* visitInSteps("cluster.topic-keeper", image.topicsByName.values(), (whole) => {
      // What the broker keeps for itself is of no use elsewhere.
      if (whole.engine !== engine || isReservedTopic(whole.name)) return
      const { owners: _, leaderEpochs: __, copies, epochOffsets, ...topic } = whole
      const name = nameKey(topic.tenant, storedName(topic))
      const text = JSON.stringify({ clusterId, topic })
      names.add(name)
      if (known.get(name) !== text) changed.push([name, text, { clusterId, topic }])
    })
    yield* Effect.forEach(
      changed,
      ([name, text, definition]) => {
        const stored = definitions.put({ tenant: definition.topic.tenant, topic: storedName(definition.topic), definition })
        return Effect.map(stored, () => void known.set(name, text))
      },
      { concurrency: putsAtOnce, discard: true }
    )
    for (const name of [...known.keys()]) {
      if (names.has(name)) continue
      const [tenant, topic] = name.split("/") as [string, string]
      yield* definitions.remove(tenant, topic)
      known.delete(name)
    }
  })

/** Follows the metadata for as long as it lives. One group writes for all. */
export const layer = (groupId: number): Layer.Layer<never, never, Metadata | ShardEngines> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const metadata = yield* Metadata
      const keepers = keeping((yield* ShardEngines).all)
      if (keepers.length === 0) return
      yield* Effect.forEach(keepers, (keeper) =>
        Effect.gen(function* () {
          const changes = yield* Queue.sliding<void>(1)
          yield* Queue.offer(changes, undefined)
          yield* Effect.acquireRelease(
            Effect.sync(() =>
              metadata.onChange(({ after, before }) => {
                if (after.topicsByName !== before.topicsByName || haveGroupsChanged(before, after))
                  Queue.offerUnsafe(changes, undefined)
              })
            ),
            (stop) => Effect.sync(stop)
          )
          let known: Known | undefined
          const keep = Effect.gen(function* () {
            if (!runsSingleJobs(metadata.image(), groupId)) {
              known = undefined
              return
            }
            known ??= yield* look(keeper, metadata.image())
            yield* follow(keeper, known, yield* metadata.sync)
          }).pipe(
            Effect.tapError(({ message }) =>
              Effect.logWarning("topic definitions cannot be stored beside their data now").pipe(
                Effect.annotateLogs({ engine: keeper.engine, error: message })
              )
            ),
            Effect.retry(Schedule.spaced(retryMs))
          )
          yield* Effect.forkScoped(Effect.forever(Effect.andThen(Queue.take(changes), keep)))
        })
      )
    })
  )

/** Makes the topic as it was. What lies in it is not news for MQTT subscribers: it is bound to its filter after it was made. */
const open = (kept: Kept) =>
  Effect.gen(function* () {
    const controller = yield* Controller
    const metadata = yield* Metadata
    const { createdAtMs, owners: _, formerEngines: __, mqttFilter, topicId: ___, ...config } = kept.topic
    const { name, tenant } = config
    if (!metadata.image().tenantsById.has(tenant))
      yield* controller.submit({ _tag: "CreateTenant", ...(yield* stamp), tenant, quota: {} })
    // Its records are found by its name and the time at which it was made.
    const { topicId } = yield* controller.submit({ _tag: "CreateTopic", ...(yield* stamp), atMs: createdAtMs, ...config })
    if (mqttFilter !== undefined)
      yield* controller.submit({ _tag: "ConfigureTopic", ...(yield* stamp), tenant, name, topicId, mqttFilter })
  })

/** Opens all topics that lie in this node's engines and that the cluster does not know. */
export const openAll: Effect.Effect<ReadonlyArray<OpenedTopic>, StorageError, Controller | Metadata | ShardEngines> = Effect.gen(
  function* () {
    const metadata = yield* Metadata
    const opened: Array<OpenedTopic> = []
    const deleted = new Set(
      Definitions.list(metadata.image(), deletedTopics).map(({ value }) => nameKey(value.tenant, storedName(value)))
    )
    for (const { definitions, engine } of keeping((yield* ShardEngines).all)) {
      for (const one of yield* definitions.list) {
        // Some of its partitions may have been removed already.
        if (deleted.has(nameKey(one.tenant, one.topic))) continue
        const kept = keptOf(one)
        const about = { tenant: one.tenant, name: kept?.topic.name ?? one.topic, engine }
        const present = topicOf(metadata.image(), about.tenant, about.name)
        if (present !== undefined && storedName(present) === one.topic) opened.push({ ...about, state: "known" })
        else if (present !== undefined)
          opened.push({ ...about, state: "refused", reason: "another topic has its name: delete that one first" })
        else if (kept === undefined) opened.push({ ...about, state: "refused", reason: "its definition is of a later release" })
        else {
          const made = yield* Effect.result(open(kept))
          opened.push(
            Result.isSuccess(made) ? { ...about, state: "opened" } : { ...about, state: "refused", reason: made.failure.message }
          )
        }
      }
    }
    return opened
  }
)
