/**
 * A queue has the replicas of its shard group. The log says so when a new one has asked for more.
 */
import { groupOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { hostGroupOf } from "@effectmq/metadata/core/placement/Placement"
import * as Effect from "effect/Effect"
import type { DefinitionChange } from "../topology/Definition.js"

/** As in RabbitMQ, where the cluster has so many nodes. */
const usualGroupSize = 3

export const warnOfReplicas = (image: Image, tenant: string, { change, definition }: DefinitionChange): Effect.Effect<void> => {
  if (change !== "put" || definition.kind !== "queue") return Effect.void
  const { arguments: given, name, placement } = definition.queue
  if (!["quorum", "stream"].includes(String(given.get("x-queue-type")?.value))) return Effect.void
  const nodes = [...image.nodesById.values()].filter(({ roles }) => roles.includes("meta")).length
  const size = given.get("x-quorum-initial-group-size") ?? given.get("x-initial-cluster-size")
  const asked = Number(size?.value ?? Math.min(usualGroupSize, nodes))
  const kept = groupOf(image, placement?.group ?? hostGroupOf(image, tenant))?.target.length ?? 1
  if (asked <= kept) return Effect.void
  return Effect.annotateLogs(Effect.logWarning("a queue has fewer replicas than it asks for: see effectmq cluster replicate"), {
    tenant,
    queue: name,
    asked,
    kept
  })
}
