/**
 * How far subscribers have been given a bound partition, as it goes with the partition to another shard group.
 */
import type { PartitionState } from "@effectmq/cluster/ShardGroups"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { decodeStreamPosition, encodeStreamPosition } from "./StreamPositions.js"
import type { Streams } from "./Streams.js"

export const carriedPosition = (
  spaceOf: (tenant: string) => Effect.Effect<{ readonly streams: Streams }, StorageError>
): PartitionState => ({
  save: ({ mqttFilter, tenant, topicId }, partition) =>
    mqttFilter === undefined
      ? Effect.succeed(undefined)
      : Effect.map(spaceOf(tenant), ({ streams }) => {
          streams.save()
          const position = streams.following?.positions.get(topicId, partition)
          return position === undefined ? undefined : encodeStreamPosition(position)
        }),
  load: ({ mqttFilter, tenant, topicId }, partition, state) =>
    mqttFilter === undefined
      ? Effect.void
      : Effect.flatMap(
          spaceOf(tenant),
          ({ streams }) =>
            streams.following?.positions.store(topicId, partition, state && decodeStreamPosition(state)) ?? Effect.void
        )
})
