/**
 * How many records groups have not read, by group and topic, for the metrics. Groups are named by clients, so only those that lag most
 * are told.
 */
import type { Meters } from "@effectmq/metrics/Meters"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import type { GroupLags } from "./LagReader.js"
import { lagSlices } from "./lagSlices.js"
import type { Group } from "../Group.js"
import type { GroupOperations } from "../GroupOperations.js"

/** Pairs of group and topic. */
const toldMax = 100
const intervalMsMin = 10_000
const intervalMsMax = 120_000
/** The interval grows with the work of a pass, so that an idle node with many offsets stays idle. See `LagReader.units`. */
const unitsPerMs = 25
/** After a pass that found no new record and no change of the lag, the interval is this many times as long. */
const unchangedFactor = 2.5
/** A pass over very many partitions rests between its slices, so that it is no burst of work for the cluster. */
const sliceRestMsMax = 500
const passRestMsMax = 45_000

interface Lag {
  readonly labels: { readonly tenant: string; readonly group: string; readonly topic: string }
  readonly value: number
}

const highest = (lags: Array<Lag>): Array<Lag> => lags.sort((a, b) => b.value - a.value).slice(0, toldMax)

const highestLags = (tenants: Iterable<readonly [tenant: string, GroupOperations]>) =>
  Effect.gen(function* () {
    let lags: Array<Lag> = []
    let least = -1
    let [units, restedMs, endOffsetSum, lagSum] = [0, 0, 0, 0]
    for (const [tenant, operations] of tenants) {
      const note = ({ classic }: Group, { lag, lagByTopic }: GroupLags): void => {
        lagSum += lag
        for (const [topic, value] of lagByTopic) {
          if (value > least) lags.push({ labels: { tenant, group: classic.groupId, topic }, value })
          if (lags.length < 10 * toldMax) continue
          lags = highest(lags)
          least = lags[toldMax - 1].value
        }
      }
      const slices = yield* inSteps("kafka.group-lag", () => lagSlices([...operations.coordinator.groups()]))
      for (const [at, { groups, names }] of slices.entries()) {
        const restMs = at === 0 ? 0 : Math.min(sliceRestMsMax, (passRestMsMax - restedMs) / (slices.length - at))
        if (restMs > 0) yield* Effect.sleep(restMs)
        restedMs += restMs
        const reader = operations.lagReader()
        // A partition that cannot be read is reported by the requests that need it.
        yield* reader.forEach(groups, note, slices.length === 1 ? undefined : names)
        units += reader.units
        endOffsetSum += reader.endOffsetSum
      }
    }
    return { lags: highest(lags), restedMs, sums: `${endOffsetSum} ${lagSum}`, units }
  })

/** Runs until it is interrupted. */
export const tellLag = (
  meters: typeof Meters.Service,
  groups: Effect.Effect<Iterable<readonly [tenant: string, GroupOperations]>>
) => {
  let told: ReadonlyArray<Lag> = []
  let lastSums: string | undefined
  meters.gauges(
    "effectmq_kafka_group_lag",
    "Consumer lag in records, by tenant, consumer group and topic, for the groups with the highest lag",
    () => told
  )
  return Effect.flatMap(groups, highestLags).pipe(
    Effect.flatMap(({ lags, restedMs, sums, units }) => {
      const intervalMs = Math.min(units / unitsPerMs, intervalMsMax) * (sums === lastSums ? unchangedFactor : 1)
      told = lags
      lastSums = sums
      return Effect.sleep(Math.max(intervalMs - restedMs, intervalMsMin))
    }),
    Effect.forever
  )
}
