/**
 * The tallies of a node's rules and connectors. One lasts through changes of its definition.
 */
import { LagHistories } from "@effectmq/admin/monitoring/LagHistories"
import type { LabelledValue } from "@effectmq/metrics/Meters"
import { Tally } from "./core/Tally.js"

export type JobKind = "rule" | "connector"
type Figure = "received" | "sent" | "failed" | "deadLetters"

const figures: ReadonlyArray<Figure> = ["received", "sent", "failed", "deadLetters"]

const namedMax = 5

export class Tallies {
  readonly connectorHistories = new LagHistories()
  /** By tenant and name. */
  private readonly byKind = { rule: new Map<string, Tally>(), connector: new Map<string, Tally>() }
  /** So that totals never fall. */
  private readonly removed = { rule: new Tally(), connector: new Tally() }

  of(kind: JobKind, tenant: string, name: string): Tally {
    const tally = this.byKind[kind].get(`${tenant}/${name}`) ?? new Tally()
    this.byKind[kind].set(`${tenant}/${name}`, tally)
    return tally
  }

  remove(kind: JobKind, tenant: string, name: string): void {
    for (const figure of figures) this.removed[kind][figure] += this.of(kind, tenant, name)[figure]
    this.byKind[kind].delete(`${tenant}/${name}`)
  }

  total(kind: JobKind, figure: Figure): number {
    return [...this.byKind[kind].values()].reduce((sum, tally) => sum + tally[figure], this.removed[kind][figure])
  }

  /** Names the connectors that make no progress, each with its cause. */
  stalledConnectors(nowMs: number): string | undefined {
    const stalled = [...this.byKind.connector].flatMap(([key, tally]) => {
      const cause = tally.stallCause(nowMs)
      return cause === undefined ? [] : [`connector ${key} makes no progress: ${cause}`]
    })
    const more = stalled.length > namedMax ? [`and ${stalled.length - namedMax} more`] : []
    return stalled.length === 0 ? undefined : [...stalled.slice(0, namedMax), ...more].join("; ")
  }

  sampleConnectors(nowMs: number): void {
    this.connectorHistories.record(
      Array.from(this.byKind.connector, ([key, { lag, sent }]) => [key, { lag, sent }]),
      nowMs
    )
  }

  lags(kind: JobKind): ReadonlyArray<LabelledValue> {
    return [...this.byKind[kind]].flatMap(([key, { lag, lags }]) => {
      const [tenant, name] = key.split("/")
      return lags.size === 0 ? [] : [{ labels: { tenant, name }, value: lag }]
    })
  }
}
