/**
 * Makes the large requests of all connectors take turns when their copies would not fit into the memory budget together.
 *
 * A connector keeps its batch between two attempts, but not the copies. So stalled connectors pass their turn on with each timeout.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { type Budget, perBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Latch from "effect/Latch"
import * as Effect from "effect/Effect"
import { copiesOfRecords } from "./BatchTurn.js"
import { hasRoomBeside } from "./hasRoomBeside.js"

/** A connector that keeps up with a topic of small messages sends no more than this, and never waits behind a stalled one. */
const smallRequestBytes = 16 * 1024

const lineOf = perBudget(({ background, of: { batchCopies } }) => {
  /** The job of each waiting request, by the function that admits it. */
  const waiting = new Map<() => void, object>()
  /** Only of the jobs that hold copies. */
  const copiesByJob = new Map<object, Allowance>()
  const admitWaiting = (): void => {
    for (const [admit, job] of waiting) {
      if (background.isFull) break
      if (!hasRoomBeside(batchCopies, copiesByJob.values(), !copiesByJob.has(job))) continue
      waiting.delete(admit)
      admit()
    }
    if (waiting.size > 0) background.whenFree(admitWaiting)
  }
  return { waiting, copiesByJob, admitWaiting }
})

export const inCopyTurn = <A, E, R>(
  job: { readonly host: { readonly budget: Budget } },
  recordBytes: number,
  request: Effect.Effect<A, E, R>
): Effect.Effect<A, E, R> =>
  recordBytes <= smallRequestBytes
    ? request
    : Effect.suspend(() => {
        const { budget } = job.host
        const { admitWaiting, copiesByJob, waiting } = lineOf(budget)
        let heldBytes = 0
        let isWaiting = false
        const turn = Latch.makeUnsafe(false)
        const admit = () => {
          heldBytes = copiesOfRecords * recordBytes
          const copies = copiesByJob.get(job) ?? budget.of.batchCopies.upTo()
          copiesByJob.set(job, copies)
          copies.take(heldBytes)
          budget.background.take(heldBytes)
          // Opening the latch runs a waiting request at once, which must not happen inside another request's `leave`.
          if (isWaiting) queueMicrotask(() => turn.openUnsafe())
          else turn.openUnsafe()
        }
        const enter = Effect.suspend(() => {
          waiting.set(admit, job)
          admitWaiting()
          isWaiting = true
          return turn.whenOpen(request)
        })
        const leave = Effect.sync(() => {
          waiting.delete(admit)
          const copies = copiesByJob.get(job)
          copies?.release(heldBytes)
          if (copies?.bytes === 0) copiesByJob.delete(job)
          admitWaiting()
        })
        return Effect.ensuring(enter, leave)
      })
