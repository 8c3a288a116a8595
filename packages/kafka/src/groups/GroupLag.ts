/**
 * How many records groups have not read, by group and topic, for the metrics. Groups are named by clients, so only those that lag most
 * are told.
 */
import type { Meters } from "@effectmq/metrics/Meters"
import * as Effect from "effect/Effect"
import type { GroupOperations } from "./GroupOperations.js"

/** Pairs of group and topic. */
const toldMax = 100
const intervalMsMin = 10_000
const intervalMsMax = 60_000
/** The interval grows with the work of a pass, so that an idle node with many offsets stays idle. See `LagReader.units`. */
const unitsPerMs = 25

interface Lag {
  readonly labels: { readonly tenant: string; readonly group: string; readonly topic: string }
  readonly value: number
}

const highest = (lags: Array<Lag>): Array<Lag> => lags.sort((a, b) => b.value - a.value).slice(0, toldMax)

const highestLags = (tenants: Iterable<readonly [tenant: string, GroupOperations]>) =>
  Effect.gen(function* () {
    let lags: Array<Lag> = []
    let least = -1
    let units = 0
    for (const [tenant, operations] of tenants) {
      const reader = operations.lagReader()
      // A partition that cannot be read is reported by the requests that need it.
      yield* reader.forEach([...operations.coordinator.groups()], ({ classic }, { lagByTopic }) => {
        for (const [topic, value] of lagByTopic) {
          if (value > least) lags.push({ labels: { tenant, group: classic.groupId, topic }, value })
          if (lags.length < 10 * toldMax) continue
          lags = highest(lags)
          least = lags[toldMax - 1].value
        }
      })
      units += reader.units
    }
    return { lags: highest(lags), units }
  })

/** Runs until it is interrupted. */
export const tellLag = (
  meters: typeof Meters.Service,
  groups: Effect.Effect<Iterable<readonly [tenant: string, GroupOperations]>>
) => {
  let told: ReadonlyArray<Lag> = []
  meters.gauges?.(
    "effectmq_kafka_group_lag",
    "Consumer lag in records, by tenant, consumer group and topic, for the groups with the highest lag",
    () => told
  )
  return Effect.flatMap(groups, highestLags).pipe(
    Effect.flatMap(({ lags, units }) => {
      told = lags
      return Effect.sleep(Math.min(Math.max(units / unitsPerMs, intervalMsMin), intervalMsMax))
    }),
    Effect.forever
  )
}
