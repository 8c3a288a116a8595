/**
 * The shards of a topic: in its engine, and in those that it is being moved from.
 */
import { forEachInSteps } from "@effectmq/schemas/Ticks"
import { type ShardId, shardIdToString } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import type { ShardEngineService } from "./ShardEngine.js"
import type { ShardEnginesService } from "./ShardEngines.js"
import type { StorageError } from "./StorageError.js"

export interface StoredTopic {
  readonly tenant: string
  readonly name: string
  readonly engine: string
  readonly formerEngines?: ReadonlyArray<string> | undefined
}

interface StoredShard {
  readonly engine: ShardEngineService
  readonly id: ShardId
}

const found = (
  engines: ReadonlyArray<ShardEngineService>,
  topic: StoredTopic
): Effect.Effect<ReadonlyArray<StoredShard>, StorageError> => {
  const names = [topic.engine, ...(topic.formerEngines ?? [])]
  return Effect.map(
    Effect.forEach(
      engines.filter(({ name }) => names.includes(name)),
      (engine) => Effect.map(engine.list, (ids) => ids.map((id) => ({ engine, id })))
    ),
    (lists) => lists.flat().filter(({ id }) => id.tenant === topic.tenant && id.topic === topic.name)
  )
}

/** Those that something was stored in, or that are open; asking makes none. */
export const list = (engines: ShardEnginesService, topic: StoredTopic): Effect.Effect<ReadonlyArray<ShardId>, StorageError> =>
  Effect.map(found(engines.all, topic), (shards) => [...new Map(shards.map(({ id }) => [shardIdToString(id), id])).values()])

/** Removes the shards of a topic that was deleted. Shared engines do that themselves. */
export const remove = (engines: ShardEnginesService, topic: StoredTopic): Effect.Effect<void, StorageError> =>
  engines.removeDeleted?.(topic.tenant, topic.name) ??
  Effect.flatMap(
    found(
      engines.all.filter(({ isShared }) => isShared !== true),
      topic
    ),
    (shards) => forEachInSteps(shards, ({ engine, id }) => engine.remove(id))
  )
