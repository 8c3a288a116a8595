/**
 * One object for each tenant, which can be collected once its tenant is deleted.
 *
 * A caller may keep such an object across the deletion and the creation of a successor. The map therefore holds a deleted tenant's object
 * weakly, and never has a second object for the name while the first one is in use.
 */
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { MetadataService } from "../Metadata.js"
import { isDeletedTenant } from "./TenantRetirement.js"

export interface TenantMap<A> {
  get(tenant: string): A | undefined
  set(tenant: string, value: A): void
  entries(): Iterable<readonly [tenant: string, value: A]>
}

export const makeTenantMap = <A extends object>(
  metadata: Pick<MetadataService, "image" | "onChange">
): Effect.Effect<TenantMap<A>, never, Scope> =>
  Effect.gen(function* () {
    const existing = new Map<string, A>()
    const deleted = new Map<string, WeakRef<A>>()
    const finalizer = new FinalizationRegistry<string>((tenant) => deleted.get(tenant)?.deref() ?? deleted.delete(tenant))
    const get = (tenant: string) => existing.get(tenant) ?? deleted.get(tenant)?.deref()
    const place = (tenant: string, value: A, isDeleted: boolean) => {
      finalizer.unregister(value)
      if (isDeleted) {
        existing.delete(tenant)
        deleted.set(tenant, new WeakRef(value))
        finalizer.register(value, tenant, value)
      } else {
        deleted.delete(tenant)
        existing.set(tenant, value)
      }
    }
    const stop = metadata.onChange(({ after, before, tenants }) => {
      if (after.tenantsById === before.tenantsById) return
      for (const tenant of [...tenants.removed.keys(), ...tenants.added.keys()]) {
        const value = get(tenant)
        if (value !== undefined) place(tenant, value, isDeletedTenant(after, tenant))
      }
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))
    return {
      get,
      set: (tenant, value) => {
        if (get(tenant) !== value) place(tenant, value, isDeletedTenant(metadata.image(), tenant))
      },
      *entries() {
        yield* existing
        for (const [tenant, reference] of deleted) {
          const value = reference.deref()
          if (value !== undefined) yield [tenant, value]
        }
      }
    }
  })
