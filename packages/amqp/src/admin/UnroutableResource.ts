/**
 * `/amqp-unroutable`. A routing key is a part of a message, so a caller sees it only if it may read such messages.
 */
import { ok, tenant } from "@effectmq/admin/http/AdminRequest"
import { callerPermissions } from "@effectmq/admin/callers/CallerRights"
import type { MergedList } from "@effectmq/admin/http/ListOrder"
import { handle } from "@effectmq/admin/http/handle"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { AmqpUnroutable } from "@effectmq/schemas/admin/AmqpDetails"
import { amqpRoutes } from "@effectmq/schemas/admin/routes/amqpRoutes"
import type { Permissions } from "@effectmq/security/Authorizer"
import * as Effect from "effect/Effect"
import { AmqpServer } from "../AmqpServer.js"
import { nameRights } from "../access/NameRights.js"
import { routesPerTenantMax, unroutableIn } from "../publishing/unroutable.js"

/** Adds up the entries with the same exchange and routing key, and puts the newest first. */
const combined = (entries: ReadonlyArray<AmqpUnroutable>): ReadonlyArray<AmqpUnroutable> => {
  const byRoute = new Map<string, AmqpUnroutable>()
  for (const entry of entries.toSorted((left, right) => right.lastAtMs - left.lastAtMs)) {
    const route = JSON.stringify([entry.exchange, entry.routingKey])
    const newer = byRoute.get(route)
    byRoute.set(route, newer === undefined ? entry : { ...newer, count: newer.count + entry.count })
  }
  return [...byRoute.values()].slice(0, routesPerTenantMax)
}

export const list: MergedList = { sum: (answers) => combined((answers as ReadonlyArray<ReadonlyArray<AmqpUnroutable>>).flat()) }

/** The key of the default exchange names a queue. A caller whose rights depend on routing keys sees none of them. */
const mayRead = (permissions: Permissions, exchange: string, routingKey: string): boolean => {
  if (permissions.limitsKeys?.() ?? permissions.key !== undefined) return false
  const rights = nameRights(permissions.quietly ?? permissions, (topic) => topic)
  return rights.read(exchange || routingKey) && rights.readTopic(exchange, routingKey)
}

export const handlers = [
  handle(amqpRoutes, "GET /amqp-unroutable", function* () {
    const tenantId = yield* tenant
    const context = (yield* AmqpServer).operatorAccess.context
    const permissions = yield* Effect.orElseSucceed(callerPermissions(tenantId), () => "none" as const)
    const isShown = (exchange: string, routingKey: string) =>
      permissions === undefined || (permissions !== "none" && mayRead(permissions, exchange, routingKey))
    // An earlier tenant may have had the same name.
    const sinceMs = (yield* Metadata).image().tenantsById.get(tenantId)?.createdAtMs ?? 0
    const entries = unroutableIn(context, tenantId).filter(({ lastAtMs }) => lastAtMs >= sinceMs)
    return ok(combined(entries.map((one) => (isShown(one.exchange, one.routingKey) ? one : { ...one, routingKey: undefined }))))
  })
]
