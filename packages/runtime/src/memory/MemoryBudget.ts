/**
 * The memory budget of a node. It gives each part an `Allowance` by the table of `shares`, and scales them with the latest measurement.
 * A server measures its process, and a simulation makes the measurements up. docs/reference/memory.md describes the stages.
 */
import { Allowance } from "./Allowance.js"
import { ClientRelief } from "./ClientRelief.js"
import { Pace } from "./Pace.js"
import { TenantMemory } from "./TenantMemory.js"
import * as Context from "effect/Context"
import * as Record from "effect/Record"
import { type Part, type Share, shares } from "./shares.js"

/** The stages of relief. Each includes the earlier ones. */
export const memoryStage = { normal: 0, reclaiming: 1, slowing: 2, shedding: 3, refusing: 4 } as const

export type MemoryStage = (typeof memoryStage)[keyof typeof memoryStage]

export interface Measurement {
  readonly limitBytes: number
  /** The part of the limit that is left for messages and state, after the program itself and the room for garbage. */
  readonly workingBytes: number
  /** The used memory at which the relief begins. */
  readonly markBytes: number
  /** Near the limit, this figure is from the latest garbage collection. */
  readonly usedBytes: number
  /** What a burst may take if nothing is collected meanwhile. */
  readonly spareBytes: number
  readonly stage: MemoryStage
  /** Refusing new state has not been enough, so new subscriptions and all but a few connections are refused too. */
  readonly isExhausted: boolean
  /** With more sessions, retained messages, delayed messages and consumer groups, those of a failed node would not fit beside them. */
  readonly lacksFailoverRoom: boolean
  /** The heap is nearly at its own limit, which is usually half of the budget. */
  readonly isHeapFull: boolean
}

const unlimited = Number.POSITIVE_INFINITY

export const unmeasured: Measurement = {
  limitBytes: unlimited,
  workingBytes: unlimited,
  markBytes: unlimited,
  usedBytes: 0,
  spareBytes: unlimited,
  stage: memoryStage.normal,
  isExhausted: false,
  lacksFailoverRoom: false,
  isHeapFull: false
}

const fractionOf = (share: Share, { isExhausted, isHeapFull, lacksFailoverRoom, stage }: Measurement): number | undefined => {
  if (isExhausted && share.exhausted !== undefined) return share.exhausted
  const isRefusing =
    stage === memoryStage.refusing || isExhausted || (share.isMovable === true && (isHeapFull || lacksFailoverRoom))
  if (isRefusing && share.refusing !== undefined) return share.refusing
  if (stage >= memoryStage.shedding && share.shedding !== undefined) return share.shedding
  if (stage >= memoryStage.slowing && share.slowing !== undefined) return share.slowing
  return stage >= memoryStage.reclaiming ? (share.short ?? share.usual) : share.usual
}

const bytesOf = (share: Share, measured: Measurement): number => {
  const { limitBytes, spareBytes, usedBytes, workingBytes } = measured
  const fraction = fractionOf(share, measured)
  if (fraction === undefined) return unlimited
  const bytes = Math.max(
    fraction === 0 ? 0 : fraction * workingBytes,
    share.ofSpare === undefined ? 0 : share.ofSpare * spareBytes
  )
  // The room for a burst is never so little that clients make no progress.
  const burstBytes = share.isBurst === true ? Math.max((7 / 8) * limitBytes - usedBytes, workingBytes / 8) : unlimited
  return Math.floor(Math.min(bytes, burstBytes))
}

export class Budget {
  /** For the code that reports the memory or carries out the relief. Other parts use only their allowance and `refusesState`. */
  measured: Measurement = unmeasured
  private readonly limits = Record.map(shares, () => ({ bytesMax: unlimited }))
  readonly of: Readonly<Record<Part, Allowance>> = Record.map(this.limits, (limit) => new Allowance(() => limit.bytesMax))
  /** What clients may send, and what may be read for them from a backlog, which fills memory just as fast. */
  readonly intake = new Pace()
  /**
   * The garbage that rules and connectors may make. No client slows such work down, so it could otherwise cause so many collections that
   * the node would not answer its peers in time.
   */
  readonly background = new Pace()
  readonly clients = new ClientRelief()
  readonly tenants = new TenantMemory(this.of)

  constructor(measured: Partial<Measurement> = {}) {
    this.update(measured)
  }

  /** Scales the allowances. It calls no part of the broker, so it is safe in the middle of any work. */
  update(changes: Partial<Measurement>): void {
    this.measured = { ...this.measured, ...changes }
    for (const part of Record.keys(shares)) this.limits[part].bytesMax = bytesOf(shares[part], this.measured)
  }

  /** Lets the waiters of all parts check again. */
  wake(): void {
    for (const allowance of Object.values(this.of)) allowance.wake()
  }

  /** The only tenants that the last stage restricts. undefined means all. The list stays the same object until it changes. */
  get restrictedTenants(): ReadonlyArray<string> | undefined {
    return this.measured.isExhausted || this.measured.isHeapFull ? undefined : this.tenants.unspared
  }

  /** The limit of a part for one tenant. While the tenant is heavy, it gets no more than a tenant that holds little. */
  ofTenant(part: Part, tenant: string): Allowance {
    const { [part]: share, lightTenant } = this.of
    return new Allowance(() => (this.tenants.isHeavy(tenant) ? share.capped(lightTenant.bytesMax) : share.bytesMax))
  }

  /** Whether the tenant must not add state that stays in memory. `isMovable` state would move to another node if this one failed. */
  refusesState(tenant: string, isMovable = true): boolean {
    const { isExhausted, isHeapFull, lacksFailoverRoom, stage } = this.measured
    if (isExhausted || isHeapFull || this.tenants.isHeavy(tenant)) return true
    return (stage === memoryStage.refusing || (isMovable && lacksFailoverRoom)) && !this.tenants.isSpared(tenant)
  }
}

/** The budget of a composition that has none. Nothing measures it, so all its allowances are unlimited. */
export const noBudget = new Budget()

export class MemoryBudget extends Context.Reference("@effectmq/runtime/memory/MemoryBudget", { defaultValue: () => noBudget }) {}

/** Returns a function that makes one value for each budget, for the state that all holders of a part share. */
export const perBudget = <A>(make: (budget: Budget) => A): ((budget: Budget) => A) => {
  const valuesByBudget = new WeakMap<Budget, A>()
  return (budget) => {
    const value = valuesByBudget.get(budget) ?? make(budget)
    valuesByBudget.set(budget, value)
    return value
  }
}
