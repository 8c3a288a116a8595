/**
 * Removes the state that a component stores for a tenant, once the tenant has been deleted and unused for half a minute.
 *
 * Invariant: a successor loses nothing, even if this node has not heard of it yet. The metadata are synchronized after the last use of the
 * state, and any later use cancels the removal.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { InTurn } from "@effectmq/runtime/scheduler/FairQueue"
import { repeatEvery } from "@effectmq/runtime/clock/Ticks"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import type { Image } from "../core/image/Image.js"
import type { MetadataService } from "../Metadata.js"

/** Metadata without any tenant say nothing about deletions. */
export const isDeletedTenant = ({ tenantsById }: Image, tenant: string): boolean =>
  tenant !== defaultTenant && tenantsById.size > 0 && !tenantsById.has(tenant)

export interface TenantRetirement {
  /** Must be called before each use of the tenant's state. */
  used(tenant: string): void
  /** Runs the effect in a scope that closes when the tenant is retired. The caller must hold the lock. */
  scoped<A, E>(tenant: string, effect: Effect.Effect<A, E, Scope.Scope>): Effect.Effect<A, E>
}

export interface TenantState {
  readonly metadata: Pick<MetadataService, "image" | "sync">
  /** The lock under which a tenant's state is opened. It is held from `forget` until the end of `remove`. */
  readonly opening: InTurn
  /** Drops the open state, so that its next user waits for the lock. */
  readonly forget: (tenant: string) => void
  /** Removes the stored state. It is repeated after a failure. */
  readonly remove: (tenant: string) => Effect.Effect<void, { readonly message: string }>
}

const checkIntervalMs = 15_000
const quietChecksMin = 3

export const makeTenantRetirement = ({
  forget,
  metadata,
  opening,
  remove
}: TenantState): Effect.Effect<TenantRetirement, never, Scope.Scope> =>
  Effect.gen(function* () {
    const parent = yield* Effect.scope
    const scopesByTenant = new Map<string, Scope.Closeable>()
    const quietChecksByTenant = new Map<string, number>()
    const isDue = (tenant: string) =>
      (quietChecksByTenant.get(tenant) ?? 0) >= quietChecksMin && isDeletedTenant(metadata.image(), tenant)
    const retire = (tenant: string) =>
      Effect.gen(function* () {
        if (!isDue(tenant)) return
        forget(tenant)
        const scope = scopesByTenant.get(tenant)
        scopesByTenant.delete(tenant)
        if (scope !== undefined) yield* Scope.close(scope, Exit.void)
        yield* remove(tenant)
        if (isDue(tenant)) quietChecksByTenant.delete(tenant)
      }).pipe(
        opening,
        Effect.catch(({ message }) =>
          Effect.annotateLogs(Effect.logWarning("the shards of a deleted tenant cannot be removed now"), {
            tenant,
            error: message
          })
        )
      )
    const check = Effect.gen(function* () {
      for (const [tenant, count] of quietChecksByTenant)
        quietChecksByTenant.set(tenant, isDeletedTenant(metadata.image(), tenant) ? count + 1 : 0)
      const due = [...quietChecksByTenant.keys()].filter(isDue)
      if (due.length === 0) return
      if (yield* Effect.isSuccess(metadata.sync)) for (const tenant of due) yield* retire(tenant)
    })
    yield* check.pipe(repeatEvery(checkIntervalMs), Effect.forkScoped)
    return {
      used: (tenant) => void quietChecksByTenant.set(tenant, 0),
      scoped: (tenant, effect) =>
        Effect.gen(function* () {
          const scope = scopesByTenant.get(tenant) ?? (yield* Scope.fork(parent, "sequential"))
          scopesByTenant.set(tenant, scope)
          return yield* Scope.provide(effect, scope)
        })
    }
  })
