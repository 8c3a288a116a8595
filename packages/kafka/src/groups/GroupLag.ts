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

const lagsOf = (tenant: string, operations: GroupOperations): Effect.Effect<ReadonlyArray<Lag>> =>
  Effect.gen(function* () {
    const lags: Array<Lag> = []
    for (const group of [...operations.coordinator.groups()]) {
      const lagByTopic = new Map<string, number>()
      // A partition that cannot be read is told of by whoever needs it.
      const { partitions } = yield* operations.reachableProgress(group)
      for (const { lag, topic } of partitions) lagByTopic.set(topic, (lagByTopic.get(topic) ?? 0) + lag)
      for (const [topic, value] of lagByTopic) lags.push({ labels: { tenant, group: group.classic.groupId, topic }, value })
      yield* Effect.yieldNow()
    }
    return lags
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
  return Effect.flatMap(groups, (all) => Effect.forEach(all, ([tenant, operations]) => lagsOf(tenant, operations))).pipe(
    Effect.tap((lags) =>
      Effect.sync(() => {
        const all = lags.flat().sort((a, b) => b.value - a.value)
        told = all.slice(0, toldMax)
      })
    ),
    Effect.repeat(Schedule.spaced(intervalMs))
  )
}
