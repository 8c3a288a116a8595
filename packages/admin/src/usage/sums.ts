/**
 * Arithmetic on the figures of usage.
 */
import { gaugeNames, totalNames, type UsageGauges, type UsageTotals } from "@effectmq/schemas/metadata/TenantUsage"

const combining =
  <Name extends string>(names: ReadonlyArray<Name>, combine: (left: number, right: number) => number) =>
  (left: Readonly<Record<Name, number>>, right: Readonly<Record<Name, number>>): Record<Name, number> => {
    const result: Record<Name, number> = { ...left }
    for (const name of names) result[name] = combine(left[name], right[name])
    return result
  }

const add = (left: number, right: number): number => left + right

export const addTotals: (left: UsageTotals, right: UsageTotals) => UsageTotals = combining(totalNames, add)

/** Of two readings of one node's totals. */
export const laterTotals: (left: UsageTotals, right: UsageTotals) => UsageTotals = combining(totalNames, Math.max)

export const addGauges: (left: UsageGauges, right: UsageGauges) => UsageGauges = combining(gaugeNames, add)
