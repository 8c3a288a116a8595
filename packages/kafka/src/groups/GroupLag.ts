/**
 * How many records groups have not read, by group and topic, for the metrics. Groups are named by clients, so only those that lag most
 * are told.
 */
import type { Meters } from "@effectmq/metrics/Meters"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import type { GroupOperations } from "./GroupOperations.js"

/** Pairs of group and topic. */
const toldMax = 100
const intervalMs = 10_000

interface Lag {
  readonly labels: { readonly tenant: string; readonly group: string; readonly topic: string }
  readonly value: number
}

const highest = (lags: Array<Lag>): Array<Lag> => lags.sort((a, b) => b.value - a.value).slice(0, toldMax)

const highestLags = (tenants: Iterable<readonly [tenant: string, GroupOperations]>): Effect.Effect<ReadonlyArray<Lag>> =>
  Effect.gen(function* () {
    let lags: Array<Lag> = []
    for (const [tenant, operations] of tenants) {
      const reader = operations.lagReader()
      for (const group of [...operations.coordinator.groups()]) {
        // A partition that cannot be read is reported by the requests that need it.
        const { lagByTopic } = yield* reader.lagsOf(group)
        for (const [topic, value] of lagByTopic) lags.push({ labels: { tenant, group: group.classic.groupId, topic }, value })
        if (lags.length >= 10 * toldMax) lags = highest(lags)
      }
    }
    return highest(lags)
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
    Effect.tap((lags) => {
      told = lags
    }),
    Effect.repeat(Schedule.spaced(intervalMs))
  )
}
