/**
 * Lets a few effects run at once, in the order of their coming, where clients decide how many wait.
 *
 * Effect's semaphore wakes every waiter at each release, and each that loses keeps another stack frame: 2,000 waiters take gigabytes.
 */
import * as Effect from "effect/Effect"

export type Turns = <A, E, R>(effect: Effect.Effect<A, E, R>) => Effect.Effect<A, E, R>

export const makeTurns = (count: number): Turns => {
  let free = count
  const waiting = new Set<() => void>()
  const passOn = () => {
    const [next] = waiting
    if (next === undefined) free++
    else {
      waiting.delete(next)
      next()
    }
  }
  return (effect) =>
    Effect.suspend(() => {
      let hasTurn = false
      let begin = () => {}
      const turn = Effect.async<void>((resume) => {
        begin = () => {
          hasTurn = true
          resume(Effect.void)
        }
        if (free === 0) waiting.add(begin)
        else {
          free--
          begin()
        }
      })
      const leave = Effect.sync(() => (hasTurn ? passOn() : waiting.delete(begin)))
      return Effect.ensuring(Effect.zipRight(turn, effect), leave)
    })
}
