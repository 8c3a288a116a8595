/**
 * Runs a long job over a list or a generator, with pauses in which sockets and timers are served. The first argument names the job for metrics
 * and alarms. It is a constant such as "kafka.group-lag". Whatever a job reads may have changed after a pause.
 */
import * as Effect from "effect/Effect"
import { isStepFull, pauseOf, Steps, SynchronousSteps } from "./Steps.js"

/** Items between two looks at the clock in `visitInSteps`. */
const visitsPerLook = 512

/** Calls `visit` for each item, with pauses. It is for work of microseconds for each item. */
export const visitInSteps = <A>(name: string, items: Iterable<A>, visit: (item: A) => void): Effect.Effect<void> =>
  Effect.gen(function* () {
    const steps = new SynchronousSteps(name)
    let count = 0
    for (const item of items) {
      visit(item)
      if (isStepFull(++count) || (count % visitsPerLook === 0 && steps.isTimeOver())) yield* pauseOf(steps)
    }
    steps.endStep()
  })

/** Runs `step` for one item after the other, with pauses. */
export const forEachInSteps = <A, E, R>(
  name: string,
  items: Iterable<A>,
  step: (item: A) => Effect.Effect<unknown, E, R>
): Effect.Effect<void, E, R> =>
  Effect.gen(function* () {
    const steps = new Steps(name)
    for (const item of items) {
      if (steps.isDue()) yield* pauseOf(steps)
      yield* step(item)
    }
  })

/** Cuts the items into the steps of a job. Effect's `chunksOf` copies the rest of the array for each chunk, which takes quadratic time. */
export const slicesOf = <A>(items: ReadonlyArray<A>, length: number): Array<Array<A>> =>
  Array.from({ length: Math.ceil(items.length / length) }, (_, at) => items.slice(at * length, (at + 1) * length))

type Pacing = Pick<Steps, "isDue" | "resume">

const drive = (job: Iterator<unknown>, steps: Pacing): void => {
  while (job.next().done !== true) if (steps.isDue()) return steps.resume(() => drive(job, steps))
  if (steps instanceof SynchronousSteps) steps.endStep()
}

/**
 * Runs a job that yields between its items. A short job has ended when this returns, and a long one continues in later turns.
 * A job that is limited by a count, or that has its own `Steps`, passes that in place of its name.
 */
export const runInSteps = (nameOrPacing: string | Pacing, job: Iterator<unknown>): void =>
  drive(job, typeof nameOrPacing === "string" ? new SynchronousSteps(nameOrPacing) : nameOrPacing)

/** Runs the job until it ends or must pause. */
const takeStep = <A>(job: Iterator<unknown, A>, steps: SynchronousSteps): IteratorResult<unknown, A> => {
  let result = job.next()
  while (result.done !== true && !steps.isDue()) result = job.next()
  steps.endStep()
  return result
}

/** `runInSteps` for a caller that waits for the job's result. */
export const finishInSteps = async <A>(name: string, job: Iterator<unknown, A>): Promise<A> => {
  for (const steps = new SynchronousSteps(name); ; await steps.pause()) {
    const result = takeStep(job, steps)
    if (result.done === true) return result.value
  }
}

/** The same as an effect. */
export const inSteps = <A>(name: string, job: () => Iterator<unknown, A>): Effect.Effect<A> =>
  Effect.gen(function* () {
    for (const [steps, begun] = [new SynchronousSteps(name), job()]; ; yield* pauseOf(steps)) {
      const result = takeStep(begun, steps)
      if (result.done === true) return result.value
    }
  })

/** Runs such a job without a pause. */
export const finishAtOnce = <A>(job: Iterator<unknown, A>): A => {
  for (;;) {
    const result = job.next()
    if (result.done === true) return result.value
  }
}
