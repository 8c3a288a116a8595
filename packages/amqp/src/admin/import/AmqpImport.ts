/**
 * Takes over a definitions file of RabbitMQ: virtual hosts, users with their password hashes, permissions, exchanges, queues, bindings,
 * policies and limits. What cannot act here is listed with its reason, and does not stop the rest. A file may be imported again.
 */
import { tenantOfHost } from "@effectmq/schemas/VirtualHostName"
import { AmqpImportReport } from "@effectmq/schemas/admin/Amqp"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import { audited, body, ok, tenant } from "@effectmq/admin/http/AdminRequest"
import { clusterIdParameter, putParameter } from "../ParametersResource.js"
import { importShovels } from "./importShovels.js"
import { importQueueLimits, importTenants, withQueueTypes } from "./importTenants.js"
import { importTopology } from "./importTopology.js"
import { importUsers } from "./importUsers.js"
import { readDefinitions } from "./readDefinitions.js"
import { Report, type TenantOf } from "./Report.js"

/** The default limits, which fit a file with a hundred thousand queues. */
export const definitionsLimits = { bytesMax: 64 * 1024 * 1024, valuesMax: 4_000_000, hasBigInts: true }

/** The limit on values grows in proportion when the limit on bytes is above its default. */
export const definitionsLimitsOf = (settings: Settings) => {
  const setting = "admin.importBytesMax"
  const bytesMax = settings[setting]
  const valuesMax = Math.floor(definitionsLimits.valuesMax * Math.max(1, bytesMax / definitionsLimits.bytesMax))
  return { ...definitionsLimits, bytesMax, valuesMax, setting }
}

export const importDefinitions = Effect.gen(function* () {
  const into = yield* tenant
  const settings = (yield* ServerSettings).live.current
  const file = yield* body(Schema.Unknown, definitionsLimitsOf(settings))
  const { definitions: read, unread } = yield* readDefinitions(file)
  const defaultTenant = settings["amqp.tenant"]
  const tenantOf: TenantOf = (vhost) => (vhost === undefined ? into : tenantOfHost(vhost, defaultTenant))
  const report = new Report()
  const given = withQueueTypes(read, tenantOf)
  const limitsByTenant = yield* importTenants(given, report, tenantOf)
  yield* importUsers(given, report, tenantOf)
  yield* importTopology(given, report, tenantOf)
  yield* importQueueLimits(limitsByTenant, report)
  yield* importShovels(given, report, tenantOf)
  for (const { name, value } of given.global_parameters) {
    if (name !== clusterIdParameter) yield* report.try("global_parameters", name, putParameter(name, value))
  }
  for (const key of unread) report.list("key", key, "it is not supported")
  yield* audited(into, "amqp-definitions-import", String(Object.values(report.imported).reduce((sum, count) => sum + count, 0)))
  return ok(Schema.encodeSync(AmqpImportReport)(report.summary))
})
