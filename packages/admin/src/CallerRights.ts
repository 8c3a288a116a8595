/**
 * What the caller of the admin API may read and publish. A role opens routes; payloads also need the rights that the user's client would need.
 */
import { mayReadTopic } from "@effectmq/messaging/TopicRights"
import { userOf } from "@effectmq/metadata/core/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Principal } from "@effectmq/security/Authenticator"
import { Authorizer, type Permissions } from "@effectmq/security/Authorizer"
import * as Effect from "effect/Effect"
import { AdminCaller, mayAs } from "./AdminCaller.js"
import { AdminError } from "./AdminRequest.js"

/** As rules, interceptors and readers see the caller. */
export const callerClientId = "admin API"

export const forbidden = (message: string) => new AdminError({ status: 403, error: "Forbidden", message })

/** The caller as a user of the tenant; undefined if it is none. */
export const principalIn = (tenant: string): Effect.Effect<Principal | undefined, never, Metadata> =>
  Effect.zipWith(AdminCaller, Metadata, (caller, metadata) => {
    const { user } = caller
    if (user === undefined) return undefined
    const [own, there] = [userOf(metadata.image(), defaultTenant, user), userOf(metadata.image(), tenant, user)]
    // Another tenant's user of that name may be somebody else.
    const hasSamePassword =
      caller.external === undefined && own?.passwordHash !== undefined && own.passwordHash === there?.passwordHash
    const isThere = tenant === defaultTenant || hasSamePassword || (there !== undefined && mayAs(caller, "administrator"))
    const external = tenant === defaultTenant ? caller.external : undefined
    return isThere ? { tenant, user, external, superuser: caller.external === undefined && there?.superuser === true } : undefined
  })

/** undefined for an administrator, who could grant itself any right. */
export const callerPermissions = (tenant: string): Effect.Effect<Permissions | undefined, AdminError, Metadata> =>
  Effect.gen(function* () {
    const caller = yield* AdminCaller
    if (mayAs(caller, "administrator")) return undefined
    const principal = yield* principalIn(tenant)
    if (principal === undefined)
      return yield* forbidden(`only administrators and users of tenant ${tenant} may access its messages`)
    const authorizer = yield* Effect.mapError(Effect.serviceOptional(Authorizer), () =>
      forbidden("the admin API has no Authorizer, so only administrators may access messages")
    )
    return authorizer.permissions({ principal, clientId: callerClientId, address: caller.address ?? "" })
  })

export const checkMayRead = (tenant: string, what: string, may: (permissions: Permissions) => boolean) =>
  Effect.gen(function* () {
    const permissions = yield* callerPermissions(tenant)
    if (permissions === undefined || may(permissions)) return
    return yield* forbidden(`user ${(yield* AdminCaller).user} is not authorized to read ${what}`)
  })

export const checkMayReadTopic = (topic: Topic) =>
  checkMayRead(topic.tenant, `the topic ${topic.name}`, (permissions) => mayReadTopic(permissions, topic))
