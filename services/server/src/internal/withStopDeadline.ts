/**
 * Limits how long the stop of a server can take, so that a finalizer that hangs cannot keep the process alive.
 */
import { defaults } from "@effectmq/schemas/config/Settings"
import * as Timeouts from "@effectmq/schemas/limits/Timeouts"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"

/** What a stop may take beyond `cluster.stopTimeoutSeconds`. The manual asks service managers for 15 s. */
const marginMs = 10_000
const extensionMs = 5000
/** A node with very many sessions is busy writing them. It gets more time, up to this multiple of the limit. */
const busyFactorMax = 10
const busyUtilizationMin = 0.2

/** Waits for the fiber that stops a server, and passes on its defects. After the deadline it leaves the fiber behind, and dies. */
export const awaitStop = (
  stopping: Fiber.Fiber<unknown, unknown>,
  stopTimeoutSeconds = defaults["cluster.stopTimeoutSeconds"]
): Effect.Effect<void> =>
  Effect.gen(function* () {
    const limitMs = stopTimeoutSeconds * 1000 + marginMs
    for (let waitedMs = extensionMs; ; waitedMs += extensionMs) {
      const before = performance.eventLoopUtilization()
      const exit = yield* Timeouts.timeoutOption(Effect.interruptible(Fiber.await(stopping)), extensionMs)
      if (Option.isSome(exit)) {
        const defects = Option.flatMap(Exit.causeOption(exit.value), Cause.keepDefects)
        return Option.isSome(defects) ? yield* Effect.failCause(defects.value) : undefined
      }
      const isBusy = performance.eventLoopUtilization(before).utilization > busyUtilizationMin
      if (waitedMs >= limitMs * (isBusy ? busyFactorMax : 1))
        return yield* Effect.dieMessage(
          `the broker has not stopped within ${waitedMs / 1000} s: its next start recovers as after a crash`
        )
    }
  })

/** Runs the effect. If it is interrupted, its finalizers have a deadline. */
export const withStopDeadline =
  (stopTimeoutSeconds: number) =>
  <A, E, R>(server: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
    Effect.uninterruptibleMask((restore) =>
      Effect.flatMap(Effect.forkDaemon(restore(server)), (fiber) => {
        const stop = Effect.zipRight(Fiber.interruptFork(fiber), awaitStop(fiber, stopTimeoutSeconds))
        return Effect.onInterrupt(restore(Fiber.join(fiber)), () => stop)
      })
    )
