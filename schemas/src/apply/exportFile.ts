/**
 * Reads a cluster into the form of a file. The file has no secrets, because the admin API shows none.
 */
import * as Effect from "effect/Effect"
import { type AdminPort, about, unlessMissing } from "./AdminPort.js"
import type { ClusterFile, TenantEntry } from "./ClusterFile.js"
import { kindsInOrder } from "./kinds/kindsInOrder.js"
import { tenantSettingsOf } from "./kinds/tenantSettings.js"

const isEmpty = (section: unknown): boolean =>
  section === undefined || (typeof section === "object" && Object.values(section ?? {}).every((one) => one === undefined))

/** Without `only`, it has every tenant that the caller may see. */
export const exportFile = Effect.fnUntraced(function* (admin: AdminPort, only?: string) {
  const tenants =
    only === undefined ? yield* admin("GET /tenants", {}) : [yield* admin("GET /tenants/:name", { params: { name: only } })]
  const entries: Array<readonly [string, TenantEntry]> = []
  for (const tenant of tenants) {
    const scope = { admin, query: { tenant: tenant.name } }
    // A broker without AMQP, a registry or rules has no routes for them.
    const parts = yield* Effect.forEach(kindsInOrder, (kind) => unlessMissing(kind.export(scope))).pipe(
      about(`tenant ${tenant.name}`)
    )
    const sections = [tenantSettingsOf(tenant), ...parts].flatMap((part) => Object.entries(part ?? {}))
    entries.push([tenant.name, Object.fromEntries(sections.filter(([, section]) => !isEmpty(section)))])
  }
  const file: ClusterFile = { tenants: Object.fromEntries(entries) }
  return file
})
