/**
 * What the caller of the admin API may read and publish. A role opens routes; payloads also need the rights that the user's client would need.
 */
import { mayReadTopic } from "@effectmq/messaging/topics/TopicRights"
import { userOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { streamOfTopic, type Topic } from "@effectmq/schemas/metadata/Topic"
import type { Principal } from "@effectmq/security/Authenticator"
import { Authorizer, deniesName, deniesTopic, type Permissions } from "@effectmq/security/Authorizer"
import { Bans } from "@effectmq/security/Bans"
import { sharePasswordHash } from "@effectmq/security/passwords/core/LoginProof"
import { findBan } from "@effectmq/security/login/Rights"
import * as Effect from "effect/Effect"
import { AdminCaller, type AdminCallerService, mayAs } from "../AdminCaller.js"
import { AdminError } from "../http/AdminRequest.js"

export type RightsNeeds = Metadata | Authorizer | Bans

/** As rules, interceptors and readers see the caller. */
export const callerClientId = "admin API"

export const forbidden = (message: string) => new AdminError({ status: 403, error: "Forbidden", message })

const isAdministratorOf = (caller: AdminCallerService, tenant: string): boolean =>
  mayAs(caller, "administrator") && (caller.tenant ?? tenant) === tenant

const userIn = (tenant: string): Effect.Effect<Principal | undefined, never, Metadata> =>
  Effect.zipWith(AdminCaller, Metadata, (caller, metadata) => {
    const { tenant: home = defaultTenant, user } = caller
    if (user === undefined || (caller.tenant ?? tenant) !== tenant) return undefined
    const [own, there] = [userOf(metadata.image(), home, user), userOf(metadata.image(), tenant, user)]
    // Another tenant's user of that name may be somebody else.
    const hasSamePassword =
      caller.external === undefined && own !== undefined && there !== undefined && sharePasswordHash(own, there)
    const isThere = tenant === home || hasSamePassword || (there !== undefined && mayAs(caller, "administrator"))
    const external = tenant === home ? caller.external : undefined
    return isThere ? { tenant, user, external, superuser: caller.external === undefined && there?.superuser === true } : undefined
  })

const isBanned = ({ tenant, user }: Principal) =>
  Effect.zipWith(AdminCaller, Bans, (caller, bans) => {
    const address = mayAs(caller, "administrator") ? "" : (caller.address ?? "")
    return findBan(bans, { tenant, user, clientId: undefined, address }, Date.now()) !== undefined
  })

/** The caller as a user of the tenant; undefined if it is none, or is banned there. */
export const principalIn = (tenant: string): Effect.Effect<Principal | undefined, never, Metadata | Bans> =>
  Effect.gen(function* () {
    const principal = yield* userIn(tenant)
    return principal === undefined || (yield* isBanned(principal)) ? undefined : principal
  })

/** undefined for an administrator, who could grant itself any right. */
export const callerPermissions = (tenant: string): Effect.Effect<Permissions | undefined, AdminError, RightsNeeds> =>
  Effect.gen(function* () {
    const caller = yield* AdminCaller
    if (isAdministratorOf(caller, tenant)) return undefined
    const principal = yield* principalIn(tenant)
    if (principal === undefined)
      return yield* forbidden(`only administrators and users of tenant ${tenant} may access its messages`)
    return (yield* Authorizer).permissions({ principal, clientId: callerClientId, address: caller.address ?? "" })
  })

export const checkMayRead = (tenant: string, what: string, may: (permissions: Permissions) => boolean) =>
  Effect.gen(function* () {
    const permissions = yield* callerPermissions(tenant)
    if (permissions === undefined || may(permissions)) return
    return yield* forbidden(`user ${(yield* AdminCaller).user} is not authorized to read ${what}`)
  })

export const checkMayReadTopic = (topic: Topic) =>
  checkMayRead(topic.tenant, `the topic ${topic.name}`, (permissions) => mayReadTopic(permissions, topic))

/** For lists that show some callers more than others: gives a test that records no denial. */
export const callerMay = (
  tenant: string
): Effect.Effect<(may: (permissions: Permissions) => boolean) => boolean, never, RightsNeeds> =>
  Effect.match(callerPermissions(tenant), {
    onFailure: () => () => false,
    onSuccess: (permissions) => (may) => permissions === undefined || may(permissions.quietly ?? permissions)
  })

/**
 * For changes that discard or block messages and reveal none. The role is enough for those, unless a rule denies the caller the topic or queue in
 * particular, or the caller is banned in that tenant.
 *
 * Rights need proof that the caller is the tenant's user, but denials and bans go by the name alone. Otherwise a user could shed them by changing
 * a password or by deleting its account in that tenant.
 */
export const checkNotDenied = (tenant: string, deed: string, isDenied: (permissions: Permissions) => boolean) =>
  Effect.gen(function* () {
    const caller = yield* AdminCaller
    const { address = "", user } = caller
    if (user === undefined || isAdministratorOf(caller, tenant)) return
    const principal = (yield* userIn(tenant)) ?? { tenant, user, superuser: false }
    if (yield* isBanned(principal)) return yield* forbidden(`user ${user} is banned in tenant ${tenant}`)
    if (!isDenied((yield* Authorizer).permissions({ principal, clientId: callerClientId, address }))) return
    return yield* forbidden(`user ${user} is not authorized to ${deed}`)
  })

/** Whether a rule denies writing to the stored topic: by its name, by its filter, or as a stream. */
export const deniesWriting = (permissions: Permissions, topic: Pick<Topic, "name" | "mqttFilter" | "settings">): boolean => {
  const stream = streamOfTopic(topic)
  return (
    deniesTopic(permissions, "publish", topic.name) ||
    (topic.mqttFilter !== undefined && deniesTopic(permissions, "subscribe", topic.mqttFilter)) ||
    (stream !== undefined && deniesName(permissions, "publish", stream))
  )
}
