/**
 * The rights of a caller who has the tag `management` or `policymaker` and no role. It sees the virtual hosts that it has permissions on, and
 * may change there what its AMQP client could. Callers with a role pass all these checks.
 */
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import { AdminCaller } from "@effectmq/admin/AdminCaller"
import { forbidden, principalIn } from "@effectmq/admin/callers/CallerRights"
import { userOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { defaultTenant } from "@effectmq/schemas/Ids"
import * as Effect from "effect/Effect"
import { attempt } from "../AmqpHost.js"
import { accessTo } from "../AmqpMessagesResource.js"
import { AmqpError } from "../../codec/ReplyCode.js"
import type { RightsClient } from "../../connections/hostRights.js"
import { rightsReader } from "./userRights.js"

export const maySeeHost = (tenant: string) =>
  Effect.gen(function* () {
    const { tag, tenant: own = tenant, user = "" } = yield* AdminCaller
    if (tag === undefined) return own === tenant
    const account = userOf((yield* Metadata).image(), tenant, user)
    if (account === undefined || (yield* principalIn(tenant)) === undefined) return false
    return (yield* rightsReader)(account).permission !== null
  })

/** The handler reads the same parsed parameters, so no spelling can mean another tenant there. */
const tenantOfRequest = Effect.flatMap(HttpServerRequest.ParsedSearchParams, ({ tenant = defaultTenant }) =>
  typeof tenant === "string" ? Effect.succeed(tenant) : Effect.fail(forbidden("a request names one tenant"))
)

/** Runs before every route that concerns one tenant. */
export const checkHostOfRequest = Effect.gen(function* () {
  const { tag, user } = yield* AdminCaller
  if (tag === undefined) return
  if (!(yield* maySeeHost(yield* tenantOfRequest)))
    return yield* forbidden(`user ${user} has no permissions on that virtual host`)
})

/** `check` throws as it does for a client of AMQP. */
export const checkAsClient = (check: (client: RightsClient) => unknown) =>
  Effect.gen(function* () {
    if ((yield* AdminCaller).tag === undefined) return
    const { host, rights, user } = yield* accessTo(yield* tenantOfRequest)
    if (rights === undefined) return yield* forbidden("a tag belongs to a user")
    const refused = (action: string, what: string) =>
      new AmqpError("accessRefused", `${action} access to ${what} in vhost '${host.name}' refused for user '${user}'`)
    yield* attempt(() => check({ connection: { refused, opened: undefined }, host, rights }))
  })
