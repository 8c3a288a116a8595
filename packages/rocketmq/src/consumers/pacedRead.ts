/**
 * While memory is short, consumers' records are read only as fast as clients may send.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { AnswerOf } from "@effectmq/schemas/rpc/ConsumerRpcs"
import * as Effect from "effect/Effect"

export const isIntakeLimited = (): boolean => Number.isFinite(processMemory.intakeBytes)

/** Waits until some of the intake is left, and takes `bytes` from it. */
export const pace = (bytes: number): Effect.Effect<void> =>
  Effect.suspend(() => {
    if (processMemory.intakeBytes > 0) {
      processMemory.noteRead(bytes)
      return Effect.void
    }
    const refill = awaitCallback<void>((resume) => processMemory.whenReadable(() => resume(Effect.void)))
    return Effect.andThen(refill, pace(bytes))
  })

/** A read returns at least one whole batch, which can be far larger than the estimate. */
export const chargingExcess = <E>(expectedBytes: number, read: Effect.Effect<AnswerOf<"Read">, E>) =>
  Effect.tap(read, ({ batches }) =>
    Effect.sync(() => {
      const readBytes = batches.reduce((sum, batch) => sum + batch.length, 0)
      processMemory.noteRead(Math.max(0, readBytes - expectedBytes))
    })
  )

export const pacedRead = <E>(read: Effect.Effect<AnswerOf<"Read">, E>) => Effect.andThen(pace(0), chargingExcess(0, read))
