/**
 * Makes the large requests of all connectors take turns when their copies would not fit into the memory budget together.
 *
 * A connector keeps its batch between two attempts, but not the copies. So stalled connectors pass their turn on with each timeout.
 */
import { systemTime } from "@effectmq/runtime/clock/Time"
import * as Effect from "effect/Effect"
import { checkEveryMs, copiesOfRecords, hasRoomBeyond } from "./BatchRoom.js"

/** A connector that keeps up with a topic of small messages sends no more than this, and never waits behind a stalled one. */
const smallRequestBytes = 16 * 1024

const waiting = new Set<() => void>()
let copyBytes = 0
let stopCheck: (() => void) | undefined

const admitWaiting = (): void => {
  for (const admit of waiting) {
    if (!hasRoomBeyond(copyBytes)) break
    waiting.delete(admit)
    admit()
  }
  stopCheck?.()
  stopCheck = waiting.size > 0 ? systemTime.after(checkEveryMs, admitWaiting) : undefined
}

export const withCopyRoom = <A, E, R>(recordBytes: number, request: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  recordBytes <= smallRequestBytes
    ? request
    : Effect.suspend(() => {
        let heldBytes = 0
        const turn = Effect.unsafeMakeLatch(false)
        const admit = () => {
          heldBytes = copiesOfRecords * recordBytes
          copyBytes += heldBytes
          turn.unsafeOpen()
        }
        const enter = Effect.suspend(() => {
          waiting.add(admit)
          admitWaiting()
          return turn.whenOpen(request)
        })
        const leave = Effect.sync(() => {
          waiting.delete(admit)
          copyBytes -= heldBytes
          admitWaiting()
        })
        return Effect.ensuring(enter, leave)
      })
