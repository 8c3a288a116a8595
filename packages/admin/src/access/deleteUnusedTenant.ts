/**
 * Deletes a tenant with its AMQP objects, ACL rules, bans and grants. It takes one command, so that a failure leaves the tenant whole or gone.
 */
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { refusalOfDeletion, virtualHostDeletion } from "@effectmq/metadata/core/deciders/decideTenant"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import * as Effect from "effect/Effect"

/** With `asVirtualHost`, users, queues and streams do not count as a use, and are deleted too. */
export const deleteUnusedTenant = (
  tenant: string,
  asVirtualHost = false
): Effect.Effect<void, MetadataError, Metadata | Controller> =>
  Effect.gen(function* () {
    const [metadata, controller] = [yield* Metadata, yield* Controller]
    const image = yield* metadata.sync
    const refusal = asVirtualHost && virtualHostDeletion(image, tenant) ? undefined : refusalOfDeletion(image, tenant)
    if (refusal !== undefined) return yield* Effect.fail(refusal)
    yield* controller.submit({ _tag: "DeleteTenant", ...(yield* stamp), tenant, ...(asVirtualHost && { asVirtualHost }) })
  })
