/**
 * Limits the long work of all jobs in one turn of the event loop. Each job bounds its own steps, but a node that takes over shard groups runs
 * dozens of jobs, and their steps would add up.
 *
 * Invariant: one of the steps that have been put off most often runs in every turn, so no job starves.
 *
 * Each step has its own callback, and no step is run from a shared queue, because the processes of a simulation share this module.
 */

/** No further step begins once the steps of a turn have taken this long. */
export const turnMsMax = 20

/** The steps that wait for the same turn. */
interface Turn {
  /** Each simulation has its own, and must not inherit the steps that an earlier one has left behind. */
  readonly clock: () => number
  /** When the first of them ran. */
  fromMs: number | undefined
  /** The most often that one of them has been put off. */
  delaysMax: number
  /** How many steps with so many delays are still to come. */
  overdueCount: number
}

let comingTurn: Turn | undefined

const joinComingTurn = (delays: number): Turn => {
  const clock = performance.now
  if (comingTurn?.clock !== clock) comingTurn = { clock, fromMs: undefined, delaysMax: 0, overdueCount: 0 }
  const turn = comingTurn
  if (delays > turn.delaysMax) {
    turn.delaysMax = delays
    turn.overdueCount = 0
  }
  if (delays === turn.delaysMax) turn.overdueCount++
  return turn
}

const isAdmitted = (turn: Turn, delays: number, joinedAtMs: number): boolean => {
  if (comingTurn === turn) comingTurn = undefined
  if (delays === turn.delaysMax) turn.overdueCount--
  else if (turn.overdueCount > 0) return false
  const nowMs = performance.now()
  turn.fromMs ??= nowMs
  // In a simulation, `fromMs` may be from the clock of another process.
  return nowMs - Math.max(turn.fromMs, joinedAtMs) < turnMsMax
}

const afterPoll = (task: () => void): void => void setImmediate(task)

/** Runs a step of long work in the next turn, or in a later one if other steps fill that turn. `schedule` runs a task in the next turn. */
export const inTurnWithRoom = (step: () => void, schedule: (task: () => void) => void = afterPoll): void => {
  const wait = (delays: number): void => {
    const turn = joinComingTurn(delays)
    const joinedAtMs = performance.now()
    schedule(() => (isAdmitted(turn, delays, joinedAtMs) ? step() : wait(delays + 1)))
  }
  wait(0)
}
