/**
 * Deletes a tenant with its users, topics and queues. That takes one command, unless it has thousands of users or topics. They then go in
 * portions, users first, and a request that fails can be repeated.
 */
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { nameKey } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { forEachInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import { ofMetadata } from "../http/AdminRequest.js"
import { checkFinalized } from "../http/checkFinalized.js"
import * as TopicShards from "../topics/TopicShards.js"

export const deleteWholeTenant = Effect.fnUntraced(function* (tenant: string) {
  const [metadata, controller] = [yield* Metadata, yield* Controller]
  yield* checkFinalized("deleting a tenant together with its users, topics and queues")
  const createdAtMs = metadata.image().tenantsById.get(tenant)?.createdAtMs
  const topics = metadata.image().topicsByName.withPrefix(nameKey(tenant, ""))
  do {
    const command = { _tag: "DeleteTenant", ...(yield* stamp), tenant, withEverything: true } as const
    yield* Effect.mapError(controller.submit(command), ofMetadata)
  } while (metadata.image().tenantsById.get(tenant)?.createdAtMs === createdAtMs)
  // The tenant is gone, so a failure must not hide that. The sweep of deleted topics repeats the removal.
  yield* forEachInSteps("admin.tenant-removal", topics, ([key, topic]) =>
    metadata.image().topicsByName.has(key) ? Effect.void : Effect.ignore(TopicShards.remove(topic))
  )
})
