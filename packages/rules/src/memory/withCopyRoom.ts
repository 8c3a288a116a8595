/**
 * Makes the large requests of all connectors take turns when their copies would not fit into the memory budget together.
 *
 * A connector keeps its batch between two attempts, but not the copies. So stalled connectors pass their turn on with each timeout.
 */
import * as Latch from "effect/Latch"
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import * as Effect from "effect/Effect"
import { copiesOfRecords } from "./BatchRoom.js"
import { SpareShare } from "./SpareShare.js"

/** A connector that keeps up with a topic of small messages sends no more than this, and never waits behind a stalled one. */
const smallRequestBytes = 16 * 1024

/** The job of each waiting request, by the function that admits it. */
const waiting = new Map<() => void, object>()
const copies = new SpareShare()

const admitWaiting = (): void => {
  for (const [admit, job] of waiting) {
    if (processMemory.backgroundBytes <= 0) break
    if (!copies.hasRoomFor(job)) continue
    waiting.delete(admit)
    admit()
  }
  if (waiting.size > 0) processMemory.refillListeners.add(admitWaiting)
  else processMemory.refillListeners.delete(admitWaiting)
}

export const withCopyRoom = <A, E, R>(
  job: object,
  recordBytes: number,
  request: Effect.Effect<A, E, R>
): Effect.Effect<A, E, R> =>
  recordBytes <= smallRequestBytes
    ? request
    : Effect.suspend(() => {
        let heldBytes = 0
        let isWaiting = false
        const turn = Latch.makeUnsafe(false)
        const admit = () => {
          heldBytes = copiesOfRecords * recordBytes
          copies.add(job, heldBytes)
          processMemory.backgroundBytes -= heldBytes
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
          copies.add(job, -heldBytes)
          admitWaiting()
        })
        return Effect.ensuring(enter, leave)
      })
