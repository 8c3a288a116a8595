/**
 * Lets a protocol read this node's copy of a shard group without owning the group.
 */
import { asStorageError, keyOf } from "@effectmq/journal/storageCalls"
import * as Effect from "effect/Effect"
import type { LocalGroup } from "./LocalGroup.js"
import type { ReplicaView } from "../ShardGroupsPort.js"

export const replicaView = (local: LocalGroup): ReplicaView => {
  const { replica } = local
  return {
    appliedIndex: () => replica.applied,
    isFollowedBy: (nodeId) => local.primaryEpoch?.isFollowedBy(nodeId) === true,
    open: (engine, id) =>
      Effect.asVoid(Effect.tryPromise({ try: () => replica.shards.openings.open(keyOf(engine, id)), catch: asStorageError })),
    copyOf: (engine, id) => {
      const held = replica.isWhole ? replica.shards.held.get(keyOf(engine, id)) : undefined
      if (held?.shard === undefined || held.born < 0) return undefined
      return { shard: held.shard, incarnation: `${replica.position.lineage}/${held.born}` }
    }
  }
}
