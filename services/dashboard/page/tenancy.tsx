/**
 * Shows which tenant the page works in. The page never changes the tenant by itself, because names repeat between tenants.
 */
import type { ComponentChildren } from "preact"
import { signal } from "@preact/signals"
import { useLayoutEffect } from "preact/hooks"
import { inTenant, switchTenant, tenant } from "./address.js"
import { useLive } from "./live.js"
import { caller } from "./rights.js"
import { short } from "./text.js"

/** The tenants that the caller can work in, once they are known. */
const names = signal<ReadonlyArray<string> | undefined>(undefined)

/** The tenant that headings and questions name. A broker with only the default tenant needs none. */
export const namedTenant = (): string | undefined =>
  tenant.value !== "default" || (names.value?.length ?? 0) > 1 ? tenant.value : undefined

export const TenantChoice = () => {
  const own = caller.value?.tenant
  const all = useLive<ReadonlyArray<{ readonly name: string }>>(own === undefined ? ["tenants"] : undefined).data
  useLayoutEffect(() => {
    names.value = own === undefined ? all?.map(({ name }) => name) : [own]
  }, [own, all])
  if (names.value === undefined || names.value.length < 2) return null
  return (
    <label class="tenant">
      Tenant
      <select value={tenant.value} onChange={(event) => switchTenant(event.currentTarget.value)}>
        {names.value.map((name) => (
          <option key={name}>{name}</option>
        ))}
      </select>
    </label>
  )
}

/** Shows its children unless the address names a tenant that does not exist, or that is closed to the caller. */
export const InKnownTenant = ({ children }: { readonly children: ComponentChildren }) => {
  if (names.value?.includes(tenant.value) !== false) return children
  const own = caller.value?.tenant
  return (
    <p class="problem" role="alert">
      {own === undefined ? "There is no tenant" : "You have no role in the tenant"} {short(tenant.value)}.{" "}
      <a href={inTenant(own ?? "default")}>Go to the tenant {short(own ?? "default")}</a>
    </p>
  )
}
