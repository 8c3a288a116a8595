/**
 * Waits for a later turn of the event loop, for work that decides by itself where it pauses. The first argument names the job for metrics
 * and alarms. It is a constant such as "kafka.group-lag".
 */
import * as Effect from "effect/Effect"
import { processScheduler, type TurnSource, turnMsMax } from "./Scheduler.js"

/** Runs a step of long work in the next turn, or in a later one if other steps fill that turn. Code that is given a `Time` passes it. */
export const inTurnWithRoom = (name: string, step: () => void, time?: TurnSource): void =>
  processScheduler.current().enqueue(name, step, time)

/**
 * Lets the event loop turn, so that sockets and timers are served between the steps of long work. It waits for further turns while other
 * long work fills them. `Effect.yieldNow` waits for one turn only, so many jobs together could still make that turn long.
 */
export const nextTurnOf = (name: string): Effect.Effect<void> =>
  Effect.callback((resume) => inTurnWithRoom(name, () => resume(Effect.void)))

/** The same as a promise. */
export const untilNextTurnOf = (name: string): Promise<void> => new Promise((resolve) => inTurnWithRoom(name, resolve))

/** Counts work that has just taken `ms`, and that must not wait behind long jobs. Those get less of the turn instead. */
export const chargeTurn = (name: string, ms: number): void => processScheduler.current().charge(name, ms)

/** Makes a wait that lets one fiber pass in each turn of the event loop, for work that cannot be divided. A lone fiber does not wait. */
export const makeOnePerTurn = (name: string): Effect.Effect<void> =>
  Effect.suspend(() =>
    processScheduler.current().claimTurn() ? Effect.void : Effect.andThen(nextTurnOf(name), makeOnePerTurn(name))
  )

const shortTurnTriesMax = 8

/** Like `makeOnePerTurn`, but it also waits for a turn that has had little work of any kind so far. It gives up after a few tries. */
export const untilShortTurnOf = async (name: string): Promise<void> => {
  for (let tries = 0; tries < shortTurnTriesMax; tries++) {
    const fromMs = performance.now()
    await untilNextTurnOf(name)
    if (performance.now() - fromMs <= turnMsMax && processScheduler.current().claimTurn()) return
  }
}

/** Registers a job that pauses with `inTurnWithRoom`. The result is called when the job continues, and returns a test of whether its time is over. */
export const shareNextTurn = (): (() => () => boolean) => {
  const scheduler = processScheduler.current()
  scheduler.reserveShare()
  return () => {
    const untilMs = performance.now() + scheduler.stepMs
    return () => performance.now() >= untilMs
  }
}
