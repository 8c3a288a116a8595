/**
 * Keeps the shards of each group as the metadata say, whether or not a client uses them: removes those of deleted topics, applies retention, moves them
 * between engines, and stores topic definitions beside their data. Provide it below the protocols.
 */
import type { Metadata } from "@effectmq/metadata/Metadata"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Layer from "effect/Layer"
import * as DeletedTopics from "./internal/DeletedTopics.js"
import * as IdlePartitions from "./internal/IdlePartitions.js"
import * as TopicMoves from "./internal/TopicMoves.js"
import { register } from "./ShardGroups.js"
import * as TopicKeeper from "./TopicKeeper.js"

const ofGroup = (groupId: number) =>
  Layer.provide(
    Layer.mergeAll(TopicMoves.layer(groupId), IdlePartitions.layer(groupId), TopicKeeper.layer(groupId)),
    DeletedTopics.layer(groupId)
  )

export const layer = (nodeId: number): Layer.Layer<never, never, Metadata | ShardEngines> =>
  Layer.scopedDiscard(register(({ groupId }) => Layer.build(Layer.fresh(ofGroup(groupId))), nodeId))
