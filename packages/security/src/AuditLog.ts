/**
 * Adapters of the audit port: the node's log, memory for tests, nothing.
 *
 * The log takes a bounded number of lines a second per kind, so that a client that is refused a thousand times a second does not
 * fill a disk; what was left out is counted, and said with the next line of its kind. Provide the logger beneath this Layer: it
 * writes with the one it was built with. Where there is an `AuditTrail` beneath it, that gets every event.
 */
import * as Clock from "effect/Clock"
import { Meters } from "@effectmq/metrics/Meters"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Audit, type AuditEvent, type AuditKind } from "./Audit.js"
import { AuditTrail } from "./audit/AuditTrail.js"
import { TokenBucket } from "./rates/core/TokenBucket.js"

export interface AuditLogOptions {
  /** The maximum number of log lines per second for each kind of event. Default 20. */
  readonly linesPerSecond?: number
  /** The maximum burst of log lines for each kind of event. Default 100. */
  readonly burst?: number
}

const kinds: ReadonlyArray<AuditKind> = ["login-failed", "denied", "refused-banned", "ban-made", "admin-change"]

/** Changes by people are never left out: there is no storm of them. */
const isAlwaysWritten = (event: AuditEvent): boolean => event.kind === "admin-change"

export const layer = (options: AuditLogOptions = {}): Layer.Layer<Audit, never, Meters> =>
  Layer.effect(
    Audit,
    Effect.gen(function* () {
      const meters = yield* Meters
      const trail = yield* AuditTrail
      const clock = yield* Clock.Clock
      const runtime = yield* Effect.context<never>()
      const run = Effect.runSyncWith(runtime)
      const stateByKind = new Map(
        kinds.map((kind) => [
          kind,
          {
            bucket: new TokenBucket(options.linesPerSecond ?? 20, options.burst ?? 100),
            leftOut: 0,
            events: meters.counter("effectmq_audit_events_total", "Audit events, by kind.", { kind }),
            leftOutEver: meters.counter("effectmq_audit_left_out_total", "Audit events that were counted but not logged.", {
              kind
            })
          }
        ])
      )
      return {
        record: (event) => {
          const state = stateByKind.get(event.kind)
          if (state === undefined) throw new Error(`audit: ${event.kind} is no kind of event`)
          state.events.value += 1
          trail?.recordEvent(event)
          if (!isAlwaysWritten(event) && !state.bucket.tryTake(clock.currentTimeMillisUnsafe(), 1)) {
            state.leftOut += 1
            state.leftOutEver.value += 1
            return
          }
          const { leftOut } = state
          state.leftOut = 0
          const { kind, trace, ...details } = { trace: undefined, ...event }
          const line = event.kind === "admin-change" || event.kind === "ban-made" ? Effect.logInfo : Effect.logWarning
          run(
            line(`audit: ${kind}`).pipe(
              Effect.annotateLogs(leftOut === 0 ? { audit: details } : { audit: details, leftOutBefore: leftOut }),
              Effect.annotateLogs({ ...trace })
            )
          )
        }
      }
    })
  )

/** Keeps the newest `eventsMax` events in the given array, for tests. */
export const layerMemory = (events: Array<AuditEvent>, eventsMax = 1000): Layer.Layer<Audit> =>
  Layer.succeed(Audit, {
    record: (event) => {
      if (events.length >= eventsMax) events.shift()
      events.push(event)
    }
  })

/** Keeps no record. */
export const layerNone: Layer.Layer<Audit> = Layer.succeed(Audit, { record: () => {} })
