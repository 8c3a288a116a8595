/**
 * Logs the limits that have refused or dropped a tenant's messages. Clients before MQTT 5, and those of QoS 0, cannot be told.
 */
import * as Effect from "effect/Effect"
import type { TenantSpace } from "./TenantSpace.js"

const tellOfRetained = ({ retained, tenant }: TenantSpace): Effect.Effect<void> =>
  Effect.suspend(() => {
    const refused = retained.takeRefusals()
    if (refused === undefined) return Effect.void
    const { bytesMax, messagesMax, payloadBytesMax } = retained.limits
    return Effect.logWarning("retained messages were refused: limit reached").pipe(
      Effect.annotateLogs({ tenant, ...refused, messages: retained.count, bytes: retained.bytes }),
      Effect.annotateLogs({ messagesMax, bytesMax, payloadBytesMax, ...(retained.isHeapFull() && { isHeapFull: true }) })
    )
  })

const tellOfRemovals = ({ retained: { removals }, tenant }: TenantSpace): Effect.Effect<void> =>
  Effect.suspend(() => {
    if (removals === undefined || removals.forgottenCount === 0) return Effect.void
    const count = removals.forgottenCount
    removals.forgottenCount = 0
    const text = "the oldest removals of retained messages were forgotten at the start: see cluster.retained.removalsBytesMax"
    return Effect.annotateLogs(Effect.logWarning(text), { tenant, count })
  })

const tellOfBuffers = ({ counters, tenant, time }: TenantSpace): Effect.Effect<void> =>
  Effect.suspend(() =>
    Effect.forEach(
      counters.reachedLimits.take(time.nowMs()),
      ({ count, setting }) =>
        Effect.annotateLogs(Effect.logWarning(`messages were refused or dropped: see ${setting}`), { tenant, count }),
      { discard: true }
    )
  )

const reportIntervalMs = 60_000
const reportsBySpace = new WeakMap<TenantSpace, { readonly count: number; readonly atMs: number }>()

const tellOfShared = (space: TenantSpace): Effect.Effect<void> =>
  Effect.suspend(() => {
    const { counters, tenant, time } = space
    const last = reportsBySpace.get(space)
    const count = counters.sharedDropped - (last?.count ?? 0)
    if (count === 0 || (last !== undefined && Math.abs(time.nowMs() - last.atMs) < reportIntervalMs)) return Effect.void
    reportsBySpace.set(space, { count: counters.sharedDropped, atMs: time.nowMs() })
    const text = "messages of shared subscriptions were dropped, because no member could take them"
    return Effect.annotateLogs(Effect.logWarning(text), { tenant, count })
  })

export const tellOfRefusals = (space: TenantSpace): Effect.Effect<void> =>
  Effect.all([tellOfRetained(space), tellOfRemovals(space), tellOfBuffers(space), tellOfShared(space)], { discard: true })
