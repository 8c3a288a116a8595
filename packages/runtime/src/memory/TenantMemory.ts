/**
 * Estimates what each tenant holds, so that the tenant that holds the most is slowed and refused before the others.
 *
 * A tenant is *heavy* if it holds several times what is still free of the tenants' share, or if it holds the most while memory is short.
 */
import type { Allowance } from "./Allowance.js"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"

export interface TenantHolding {
  readonly tenant: string
  readonly bytes: number
}

export type TenantSource = (add: (tenant: string, bytes: number) => void) => void

/** With this factor, the first tenant can fill six sevenths of the share, and the next one six sevenths of the rest. */
const heldPerFreeMax = 6

export class TenantMemory {
  private readonly sources = new Set<TenantSource>()
  /** The only tenant of a cluster has nobody to leave room for. */
  areSeveral: () => boolean = () => false
  largest: TenantHolding | undefined = undefined
  /** While a heavy tenant is to blame for a shortage, the tenants that do not hold little. They are few. */
  unspared: ReadonlyArray<string> | undefined = undefined
  private readonly heavy = new Set<string>()

  constructor(private readonly limits: Readonly<Record<"tenants" | "heavyTenant" | "lightTenant", Allowance>>) {}

  /** Until the scope closes, `source` reports what one part holds for each tenant. */
  count(source: TenantSource): Effect.Effect<void, never, Scope> {
    return Effect.acquireRelease(
      Effect.sync(() => void this.sources.add(source)),
      () => Effect.sync(() => this.sources.delete(source))
    )
  }

  isHeavy(tenant: string): boolean {
    return this.heavy.has(tenant)
  }

  /** Whether the tenant holds little, and a heavy tenant is to blame for the shortage. */
  isSpared(tenant: string): boolean {
    return this.unspared?.includes(tenant) === false
  }

  /** Takes the place of a survey while so much memory is free that no tenant can be heavy. */
  clear(): void {
    this.largest = undefined
    this.unspared = undefined
    this.heavy.clear()
  }

  survey(isShort: boolean): void {
    const { heavy, limits } = this
    const bytesByTenant = new Map<string, number>()
    let freeBytes = limits.tenants.bytesMax
    for (const source of this.sources) {
      source((tenant, bytes) => {
        bytesByTenant.set(tenant, (bytesByTenant.get(tenant) ?? 0) + bytes)
        freeBytes -= bytes
      })
    }
    let largest: TenantHolding | undefined
    for (const [tenant, bytes] of bytesByTenant) if (bytes > (largest?.bytes ?? 0)) largest = { tenant, bytes }
    this.largest = largest
    heavy.clear()
    const large = [...bytesByTenant].filter(([, bytes]) => bytes >= limits.lightTenant.bytesMax)
    if (largest !== undefined && this.areSeveral()) {
      if (isShort && largest.bytes >= limits.heavyTenant.bytesMax) heavy.add(largest.tenant)
      for (const [tenant, bytes] of large) if (bytes >= heldPerFreeMax * freeBytes) heavy.add(tenant)
    }
    const unspared = heavy.size > 0 ? large.map(([tenant]) => tenant).sort() : undefined
    if (unspared?.join() !== this.unspared?.join()) this.unspared = unspared
  }
}
