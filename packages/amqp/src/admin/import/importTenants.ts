/**
 * Virtual hosts as tenants, with their limits and their default queue type.
 */
import { readThenWrite } from "@effectmq/admin/http/AdminRequest"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { sameTenant } from "@effectmq/metadata/core/deciders/preconditions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { RabbitDefinitions } from "@effectmq/schemas/admin/RabbitDefinitions"
import { QueueType, type TenantQuota } from "@effectmq/schemas/metadata/Tenant"
import * as Effect from "effect/Effect"
import { isObject } from "effect/Predicate"
import { changeLimits } from "../HostsResource.js"
import { nameIn, type Report, submit, type TenantOf } from "./Report.js"

/** The file of a single virtual host describes it at the top. */
const hostsOf = (given: RabbitDefinitions) => [{ ...given, name: undefined }, ...given.vhosts]

/** Some releases export the lack of a type as the text `undefined`. */
const isType = (type: unknown): type is string => typeof type === "string" && type !== "" && type !== "undefined"

const defaultTypesOf = (given: RabbitDefinitions, tenantOf: TenantOf): ReadonlyMap<string, string> =>
  new Map(
    hostsOf(given).flatMap(({ default_queue_type: outer, metadata, name }) => {
      const type = [metadata?.default_queue_type, outer].find(isType)
      return type === undefined ? [] : [[tenantOf(name), type] as const]
    })
  )

/** The file with `x-queue-type` in the arguments of every queue whose type it tells. */
export const withQueueTypes = (given: RabbitDefinitions, tenantOf: TenantOf): RabbitDefinitions => {
  const typeByTenant = defaultTypesOf(given, tenantOf)
  const queues = given.queues.map((queue) => {
    const { "x-queue-type": named, ...others } = queue.arguments
    if (isType(named)) return queue
    const usual = queue.durable && !queue.auto_delete ? typeByTenant.get(tenantOf(queue.vhost)) : undefined
    const type = [queue.type, usual].find(isType)
    return { ...queue, arguments: type === undefined ? others : { ...others, "x-queue-type": type } }
  })
  return { ...given, queues }
}

/** Changes the given limits or the queue type, and keeps the tenant's other limits. */
const configure = (tenant: string, limits: TenantQuota, defaultQueueType?: QueueType) =>
  Effect.gen(function* () {
    const image = (yield* Metadata).image()
    const fields = { tenant, quota: { ...image.tenantsById.get(tenant)?.quota, ...limits }, defaultQueueType }
    const preconditions = [sameTenant(image, tenant)]
    yield* (yield* Controller).submit({ _tag: "ConfigureTenant", ...(yield* stamp), ...fields, preconditions })
  }).pipe(readThenWrite)

const importLimits = (tenant: string, limits: object, report: Report) =>
  Effect.gen(function* () {
    for (const [limit, value] of Object.entries(limits)) {
      if (value === null || value < 0) continue
      if (limit !== "max-connections" && limit !== "max-queues") report.list("limits", tenant, `${limit} is not supported`)
      else if (!Number.isSafeInteger(value)) report.list("limits", tenant, `${limit} must be a whole number`)
      else if (limit === "max-queues") continue
      else yield* report.try("limits", tenant, configure(tenant, { connectionsMax: value }))
    }
  })

/** After the queues, because a file may have more of them than its limit now allows. */
export const importQueueLimits = (limitsByTenant: ReadonlyMap<string, object>, report: Report) =>
  Effect.forEach(limitsByTenant, ([tenant, limits]) => {
    const queuesMax = (limits as Record<string, number>)["max-queues"]
    const isLimit = Number.isSafeInteger(queuesMax) && queuesMax >= 0
    return isLimit ? report.try("limits", tenant, changeLimits(tenant, "host", { queuesMax })) : Effect.void
  })

const importDefaultType = (tenant: string, type: string, report: Report) =>
  Effect.gen(function* () {
    const known = (yield* Metadata).image().tenantsById.get(tenant)
    if (known === undefined || type === (known.defaultQueueType ?? "classic")) return
    const defaultQueueType = QueueType.literals.find((one) => one === type)
    if (defaultQueueType === undefined) report.list("default_queue_type", tenant, `unsupported queue type ${type}`)
    else yield* report.try("default_queue_type", tenant, configure(tenant, {}, defaultQueueType))
  })

/** Answers the limits of the file, by tenant. */
export const importTenants = (given: RabbitDefinitions, report: Report, tenantOf: TenantOf) =>
  Effect.gen(function* () {
    const known = (yield* Metadata).image().tenantsById
    const limitsByTenant = new Map<string, object>()
    const addLimits = (tenant: string, limits: object) => limitsByTenant.set(tenant, { ...limitsByTenant.get(tenant), ...limits })
    for (const { limits, name } of hostsOf(given)) {
      const tenant = tenantOf(name)
      addLimits(tenant, limits)
      if (name === undefined) continue
      yield* report.try("vhosts", name, known.has(tenant) ? Effect.void : submit({ _tag: "CreateTenant", tenant, quota: {} }))
    }
    for (const { component, name, value, vhost } of given.parameters) {
      if (component === "operator_policy" || component === "shovel") continue
      if (component === "vhost-limits" && isObject(value)) addLimits(tenantOf(vhost), value)
      else report.list("parameters", nameIn(name, vhost), `${component || "it"} is not supported`)
    }
    for (const [tenant, limits] of limitsByTenant) yield* importLimits(tenant, limits, report)
    for (const [tenant, type] of defaultTypesOf(given, tenantOf)) yield* importDefaultType(tenant, type, report)
    return limitsByTenant
  })
