/**
 * A group's part of a node's engine. The group with the node's number has the plain names, so data of earlier releases stay in place.
 * Every other group has its number after the tenant: `default~1001/orders/0`.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { shardListing } from "@effectmq/storage/shards/ShardListing"
import { wrapEngine } from "@effectmq/storage/wrapEngine"
import * as Arr from "effect/Array"
import * as Effect from "effect/Effect"

/** The tenant of a shard as the node's engine lists it, whichever group it belongs to. */
export const tenantOfStored = ({ tenant }: ShardId): string => tenant.split("~")[0] as string

export const namespace = (engine: ShardEngineService, groupId: number, nodeId: number): ShardEngineService => {
  const suffix = groupId === nodeId ? undefined : String(groupId)
  const stored = (id: ShardId): ShardId => (suffix === undefined ? id : { ...id, tenant: `${id.tenant}~${suffix}` })
  const ending = `~${suffix}`
  /** Returns undefined if the shard is another group's. */
  const inGroup = (id: ShardId): ShardId | undefined => {
    const { partition, tenant, topic } = id
    if (suffix === undefined) return tenant.includes("~") ? undefined : id
    return tenant.endsWith(ending) ? { tenant: tenant.slice(0, -ending.length), topic, partition } : undefined
  }
  const damage = engine.damage?.bind(engine)
  const repair = engine.repair?.bind(engine)
  return wrapEngine(engine, {
    ...(damage && { damage: () => damage().flatMap((one) => Arr.fromNullishOr(inGroup(one.id)).map((id) => ({ ...one, id }))) }),
    ...(repair && { repair: (id, copy) => repair(stored(id), copy) }),
    // Moves between engines are made above the journal, so that all replicas see them.
    open: (id, options) =>
      engine.open(stored(id), options.formerEngines === undefined ? options : { ...options, formerEngines: undefined }),
    remove: (id) => engine.remove(stored(id)),
    list: Effect.flatMap(engine.list, shardListing(inGroup))
  })
}
