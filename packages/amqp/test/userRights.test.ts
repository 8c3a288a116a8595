/** A user's permissions come from the index of the ACL rules. */
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import { aclOf, emptyImage, withAcl } from "@effectmq/metadata/core/image/Image"
import { TenantAcl } from "@effectmq/metadata/core/image/TenantAcl"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { Authorizer } from "@effectmq/security/Authorizer"
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import { rightsReader } from "../src/admin/rights/userRights.js"

it.each<[AclRule["who"], boolean]>([
  [{ user: "bob" }, true],
  [{ user: "ann" }, false],
  [{ clientId: "c" }, false],
  [{}, false]
])("with a denial for %j, ann has every permission: %s", (who, hasAll) => {
  const tenant = "default"
  const rule: AclRule = { tenant, id: "a", position: 0, effect: "allow", action: "all", filter: "t", who: {} }
  const acl = TenantAcl.empty.put(rule).put({ ...rule, id: "d", effect: "deny", who })
  const image = { ...emptyImage, ...withAcl(emptyImage, tenant, acl) }
  const walks = vi.spyOn(aclOf(image, tenant).rules, "toArray")
  const rightsOf = rightsReader.pipe(
    Effect.provideService(Metadata, { image: () => image } as never),
    Effect.provideService(ServerSettings, { live: { current: { "auth.defaultAcl": "allow" } } } as never),
    Effect.provideService(Authorizer, { usesAcl: true, permissions: () => ({ publish: () => false, subscribe: () => false }) }),
    Effect.runSync
  )
  expect(rightsOf({ tenant, name: "ann", superuser: false, updatedAtMs: 0 }).permission !== null).toBe(hasAll)
  expect(walks).not.toHaveBeenCalled()
})
