/**
 * The shards of a topic: in its engine, and in those that it is being moved from.
 */
import { forEachInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { ShardId } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { ShardEngineService } from "../ShardEngine.js"
import type { ShardEnginesService } from "../ShardEngines.js"
import type { StorageError } from "../StorageError.js"

export interface StoredTopic {
  readonly tenant: string
  readonly name: string
  readonly engine: string
  readonly formerEngines?: ReadonlyArray<string> | undefined
}

/** The partitions that one of the engines has under the name of a topic. */
export const partitionsIn = (
  engines: ShardEnginesService,
  engine: ShardEngineService,
  { name, tenant }: Pick<StoredTopic, "name" | "tenant">
): Effect.Effect<ReadonlyArray<number>, StorageError> =>
  engines.partitionsOf?.(engine.name, tenant, name) ??
  Effect.map(engine.list, (ids) => ids.filter((id) => id.tenant === tenant && id.topic === name).map((id) => id.partition))

/**
 * The partitions of a topic that are stored or open. The others are empty, and opening one would create it on every replica.
 * Returns undefined if the partitions must be opened to find out, because a shared store or several engines may have them.
 */
export const usedPartitions = (
  engines: ShardEnginesService,
  topic: StoredTopic
): Effect.Effect<ReadonlySet<number> | undefined> => {
  const engine = engines.all.find(({ name }) => name === topic.engine)
  if (engine === undefined || engine.isShared === true || (topic.formerEngines ?? []).length > 0) return Effect.succeed(undefined)
  return Effect.match(partitionsIn(engines, engine, topic), {
    onSuccess: (partitions) => new Set(partitions),
    onFailure: () => undefined
  })
}

const enginesOf = ({ all }: ShardEnginesService, { engine, formerEngines = [] }: StoredTopic) =>
  all.filter(({ name }) => name === engine || formerEngines.includes(name))

const idOf = ({ name, tenant }: StoredTopic, partition: number): ShardId => ({ tenant, topic: name, partition })

/** Those that something was stored in, or that are open; asking makes none. */
export const list = (engines: ShardEnginesService, topic: StoredTopic): Effect.Effect<ReadonlyArray<ShardId>, StorageError> =>
  Effect.map(
    Effect.forEach(enginesOf(engines, topic), (engine) => partitionsIn(engines, engine, topic)),
    (lists) => Array.from(new Set(lists.flat()), (partition) => idOf(topic, partition))
  )

/** Whether `list` has this partition. It is much cheaper for a caller that asks about each of thousands of partitions. */
export const has = (engines: ShardEnginesService, topic: StoredTopic, partition: number): Effect.Effect<boolean, StorageError> =>
  Effect.findFirst(enginesOf(engines, topic), (engine) =>
    Effect.map(partitionsIn(engines, engine, topic), (partitions) => partitions.includes(partition))
  ).pipe(Effect.map(Option.isSome))

/** Removes the shards of a topic that was deleted. Shared engines do that themselves. */
export const remove = (engines: ShardEnginesService, topic: StoredTopic): Effect.Effect<void, StorageError> =>
  engines.removeDeleted?.(topic.tenant, topic.name) ??
  forEachInSteps(
    "storage.topic-shards",
    enginesOf(engines, topic).filter(({ isShared }) => isShared !== true),
    (engine) =>
      Effect.flatMap(partitionsIn(engines, engine, topic), (partitions) =>
        forEachInSteps("storage.topic-shards", partitions, (partition) => engine.remove(idOf(topic, partition)))
      )
  )
