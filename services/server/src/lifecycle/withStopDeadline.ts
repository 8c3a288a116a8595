/**
 * Limits how long the stop of a server can take, so that a finalizer that hangs cannot keep the process alive.
 */
import { defaults } from "@effectmq/schemas/config/Settings"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"

export interface StopDeadline {
  readonly stopTimeoutSeconds?: number
  /** The oldest pending call of the node's disk. It is the same object until the call returns. */
  readonly oldestDiskCall?: (() => object | undefined) | undefined
}

/** How long a stop may stall beyond `cluster.stopTimeoutSeconds`. The manual asks service managers for 15 s. */
const marginMs = 10_000
const sampleMs = 5000
/** A node that has very many sessions to write, or a slow disk, gets up to this multiple of the limit while it makes progress. */
const progressFactorMax = 10
const busyUtilizationMin = 0.2

/** Waits for the fiber that stops a server, and passes on its defects. After the deadline it leaves the fiber behind, and dies. */
export const awaitStop = (
  stopping: Fiber.Fiber<unknown, unknown>,
  { oldestDiskCall, stopTimeoutSeconds = defaults["cluster.stopTimeoutSeconds"] }: StopDeadline = {}
): Effect.Effect<void> =>
  Effect.gen(function* () {
    const limitMs = stopTimeoutSeconds * 1000 + marginMs
    let [waitedMs, stalledMs] = [0, 0]
    while (stalledMs < limitMs && waitedMs < limitMs * progressFactorMax) {
      const [utilization, diskCall] = [performance.eventLoopUtilization(), oldestDiskCall?.()]
      const exit = yield* Effect.timeoutOption(Effect.interruptible(Fiber.await(stopping)), sampleMs)
      if (Option.isSome(exit)) {
        const defects = Exit.isFailure(exit.value) ? exit.value.cause.reasons.filter(Cause.isDieReason) : []
        return defects.length > 0 ? yield* Effect.failCause(Cause.fromReasons<never>(defects)) : undefined
      }
      const isBusy = performance.eventLoopUtilization(utilization).utilization > busyUtilizationMin
      stalledMs = isBusy || oldestDiskCall?.() !== diskCall ? 0 : stalledMs + sampleMs
      waitedMs += sampleMs
    }
    yield* Effect.die(
      new Error(`the broker has not stopped within ${waitedMs / 1000} s: its next start recovers as after a crash`)
    )
  })

/** Runs the effect. If it is interrupted, its finalizers have a deadline. */
export const withStopDeadline =
  (deadline: StopDeadline) =>
  <A, E, R>(server: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
    Effect.uninterruptibleMask((restore) =>
      Effect.flatMap(Effect.forkDetach(restore(server), { startImmediately: true }), (fiber) => {
        const stop = Effect.andThen(
          Effect.sync(() => fiber.interruptUnsafe()),
          awaitStop(fiber, deadline)
        )
        return Effect.onInterrupt(restore(Fiber.join(fiber)), () => stop)
      })
    )
