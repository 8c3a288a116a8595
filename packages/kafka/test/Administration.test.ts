/**
 * Who may administer the cluster, and which rules Kafka's clients are shown.
 */
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as Meters from "@effectmq/metrics/PrometheusMeters"
import type { AclAction, AclOperation } from "@effectmq/schemas/metadata/AclRule"
import * as AclAuthorizer from "@effectmq/security/AclAuthorizer"
import * as AuditLog from "@effectmq/security/AuditLog"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { Administration, layer } from "../src/admin/Administration.js"
import { bindingOf } from "../src/admin/aclBindings.js"
import type { Client } from "../src/sessions/Session.js"

it("a superuser without a name administers its tenant only; the client of an open broker all", async () => {
  const manager = (superuser: boolean) =>
    ({ principal: { tenant: "acme", user: undefined, superuser }, isManager: () => true }) as Client
  const rights = Effect.map(Administration, (admin) =>
    [manager(true), manager(false)].map((client) => [admin.mayAdministerTenant(client), admin.mayAdministerCluster(client)])
  ).pipe(
    Effect.provide(layer(undefined)),
    Effect.provide(MetadataStore.layerMemory()),
    Effect.provide([Meters.layerMemory, AuditLog.layerNone, AclAuthorizer.layerAllowAll])
  )
  expect(await Effect.runPromise(rights)).toEqual([
    [true, false],
    [true, true]
  ])
})

it("a rule is not shown as a denial of Read unless it denies reading", () => {
  const isShown = (action: AclAction, operation: AclOperation) =>
    bindingOf({ tenant: "acme", id: "r", position: 0, effect: "deny", who: {}, filter: "orders", action, operation }) !==
    undefined
  expect([isShown("subscribe", "read"), isShown("all", "read"), isShown("configure", "delete")]).toEqual([true, true, true])
  expect([isShown("configure", "read"), isShown("publish", "all")]).toEqual([false, false])
})
