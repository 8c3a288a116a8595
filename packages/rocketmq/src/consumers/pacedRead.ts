/**
 * While memory is short, consumers' records are read only as fast as clients may send.
 */
import { systemTime } from "@effectmq/runtime/clock/Time"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { AnswerOf } from "@effectmq/schemas/rpc/ConsumerRpcs"
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import type { Pace } from "@effectmq/runtime/memory/Pace"
import * as Effect from "effect/Effect"

/** Takes the bytes until this turn of the event loop is over. Returns false if they do not fit, and the read must wait for a later turn. */
export const takeForTurn = (allowance: Allowance, bytes: number): boolean => {
  if (allowance.bytesMax === Number.POSITIVE_INFINITY) return true
  const isFirst = allowance.bytes === 0
  if (!allowance.tryTake(bytes)) return false
  if (isFirst) systemTime.afterTick(() => allowance.release(allowance.bytes))
  return true
}

/** Waits until some of the intake is left, and takes `bytes` from it. */
export const pace = (intake: Pace, bytes: number): Effect.Effect<void> =>
  Effect.suspend(() => {
    if (!intake.isFull) {
      intake.take(bytes)
      return Effect.void
    }
    const refill = awaitCallback<void>((resume) => intake.run(() => resume(Effect.void)))
    return Effect.andThen(refill, pace(intake, bytes))
  })

/** A read returns at least one whole batch, which can be far larger than the estimate. */
export const chargingExcess = <E>(intake: Pace, expectedBytes: number, read: Effect.Effect<AnswerOf<"Read">, E>) =>
  Effect.tap(read, ({ batches }) =>
    Effect.sync(() => {
      const readBytes = batches.reduce((sum, batch) => sum + batch.length, 0)
      intake.take(Math.max(0, readBytes - expectedBytes))
    })
  )

export const pacedRead = <E>(intake: Pace, read: Effect.Effect<AnswerOf<"Read">, E>) =>
  Effect.andThen(pace(intake, 0), chargingExcess(intake, 0, read))
