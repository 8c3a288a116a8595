/**
 * Periodic work, and the drivers through which long work uses the scheduler of the process. The first argument of a driver names the job for
 * metrics and alarms. It is a constant such as "kafka.group-lag", and programs outside this project may leave it out.
 *
 * Periodic work shares wake-ups. An idle process spends more processor time on waking up than on what its timers do, so periodic
 * timers fire at whole multiples of their period: all timers whose periods are multiples of 250 ms wake the process four times a second.
 *
 * The wall clock decides only the phase. Whatever it does, two ticks are between 0.2 and 1.2 periods apart, unless the process is late.
 */
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { processScheduler, type TurnSource, turnMsMax, unnamedJob } from "./internal/Scheduler.js"
import { isStepFull, Steps, SynchronousSteps } from "./internal/Steps.js"

export { type JobStep, jobSteps, processScheduler, Scheduler } from "./internal/Scheduler.js"
export { SpareTime } from "./internal/SpareTime.js"
export { Steps, unnamedJob }

/** A timer may fire slightly before its tick, and must not then fire again for the same tick. */
const gapShareMin = 0.2

export const msUntilTick = (periodMs: number, nowMs = Date.now()): number => {
  const leftMs = periodMs - (nowMs % periodMs)
  return leftMs < periodMs * gapShareMin ? leftMs + periodMs : leftMs
}

export const sleepUntilTick = (periodMs: number): Effect.Effect<void> =>
  Effect.clockWith((clock) => Effect.sleep(msUntilTick(periodMs, clock.unsafeCurrentTimeMillis())))

/** Takes the place of `setInterval`. */
export class Ticker {
  private timer: ReturnType<typeof setTimeout>
  private isReferenced = true

  constructor(
    private readonly periodMs: number,
    private readonly task: () => void
  ) {
    this.timer = setTimeout(this.fire, msUntilTick(periodMs))
  }

  /** The ticker no longer keeps the process alive. */
  unref(): this {
    this.isReferenced = false
    this.timer.unref()
    return this
  }

  stop(): void {
    clearTimeout(this.timer)
  }

  private readonly fire = (): void => {
    this.timer = setTimeout(this.fire, msUntilTick(this.periodMs))
    if (!this.isReferenced) this.timer.unref()
    this.task()
  }
}

/** Sleeps until `isDue` returns true at a tick. The fiber does not run for the ticks before that. If `isDue` throws, the fiber dies. */
export const sleepUntilDue = (periodMs: number, isDue: () => boolean): Effect.Effect<void> =>
  Effect.async<void>((resume) => {
    const end = (outcome: Effect.Effect<void>): void => {
      ticker.stop()
      resume(outcome)
    }
    const ticker = new Ticker(periodMs, () => {
      try {
        if (isDue()) end(Effect.void)
      } catch (defect) {
        end(Effect.die(defect))
      }
    })
    return Effect.sync(() => ticker.stop())
  })

/** Runs the task at every tick, until the scope closes or the task throws. */
export const repeatOnTicks = (periodMs: number, task: () => void): Effect.Effect<void, never, Scope> => {
  const runTask = (): boolean => {
    task()
    return false
  }
  return Effect.asVoid(Effect.forkScoped(Effect.interruptible(sleepUntilDue(periodMs, runTask))))
}

/**
 * Runs a task at once, and again after each pause, until it fails. A step of Effect's `Schedule` copies the fiber's context, which in a
 * broker made a quarter of the garbage of an idle node.
 */
export const repeatEvery =
  (pauseMs: number) =>
  <E, R>(task: Effect.Effect<unknown, E, R>): Effect.Effect<never, E, R> =>
    Effect.forever(Effect.zipRight(task, Effect.sleep(pauseMs)))

type Task = () => void

/** Runs a step of long work in the next turn, or in a later one if other steps fill that turn. Code that is given a `Time` passes it. */
export function inTurnWithRoom(name: string, step: Task, time?: TurnSource): void
export function inTurnWithRoom(step: Task, schedule?: (task: Task) => void): void
export function inTurnWithRoom(first: string | Task, second?: (task: Task) => void, time?: TurnSource): void {
  if (typeof first === "string") processScheduler.current().enqueue(first, second as Task, time)
  else processScheduler.current().enqueue(unnamedJob, first, second && { afterTick: (task) => second(task) })
}

/**
 * Lets the event loop turn, so that sockets and timers are served between the steps of long work. It waits for further turns while other
 * long work fills them. `Effect.yieldNow` lets only other fibers run.
 */
export const nextTurnOf = (name: string): Effect.Effect<void> =>
  Effect.async((resume) => inTurnWithRoom(name, () => resume(Effect.void)))

export const nextTurn: Effect.Effect<void> = nextTurnOf(unnamedJob)

/** The same as a promise. */
export const untilNextTurnOf = (name: string): Promise<void> => new Promise((resolve) => inTurnWithRoom(name, resolve))

export const untilNextTurn = (): Promise<void> => untilNextTurnOf(unnamedJob)

/** Counts work that has just taken `ms`, and that must not wait behind long jobs. Those get less of the turn instead. */
export const chargeTurn = (name: string, ms: number): void => processScheduler.current().charge(name, ms)

/** Makes a wait that lets one fiber pass in each turn of the event loop, for work that cannot be divided. A lone fiber does not wait. */
export const makeOnePerTurn = (name: string = unnamedJob): Effect.Effect<void> =>
  Effect.suspend(() =>
    processScheduler.current().claimTurn() ? Effect.void : Effect.zipRight(nextTurnOf(name), makeOnePerTurn(name))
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

export const untilShortTurn = (): Promise<void> => untilShortTurnOf(unnamedJob)

const burstMsMax = 2000
const burstBytesMax = 4 * 1024 * 1024

/**
 * Makes the pause for a job that reads at a limited rate, which runs it after each read. The job reads in short bursts and sleeps between
 * them, because each wake-up costs an idle process more than a small read.
 */
export const makeRatePause = (name: string = unnamedJob): ((bytes: number, bytesPerSecond: number) => Effect.Effect<void>) => {
  let burstBytes = 0
  let burstMs = 0
  return (bytes, bytesPerSecond) =>
    Effect.suspend(() => {
      burstBytes += bytes
      // The rate may change within a burst.
      burstMs += (1000 * bytes) / bytesPerSecond
      if (burstMs < burstMsMax && burstBytes < burstBytesMax) return nextTurnOf(name)
      const sleep = Effect.sleep(burstMs)
      burstBytes = 0
      burstMs = 0
      return sleep
    })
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

/** `steps.pause()` as an effect. */
export const pauseOf = (steps: Steps): Effect.Effect<void> => Effect.async((resume) => steps.resume(() => resume(Effect.void)))

/**
 * Makes the pause for one long job, which runs it between its items. The pause lets the event loop turn once the job has taken 10 ms since
 * the last turn, or less if other jobs run too, and otherwise does nothing. Whatever the job reads may have changed after a pause.
 */
export const makePause = (name?: string): Effect.Effect<void> => {
  const steps = new Steps(name)
  return Effect.suspend(() => (steps.isTimeOver() ? pauseOf(steps) : Effect.void))
}

type MaybeNamed<Values extends Array<unknown>> = Values | [name: string, ...Values]

/** Goes by the number of arguments, because the items of a job may be a string. */
const withName = <Values extends Array<unknown>>(values: MaybeNamed<Values>, count: Values["length"]) =>
  (values.length > count && typeof values[0] === "string" ? values : [unnamedJob, ...values]) as [string, ...Values]

/** Items between two looks at the clock in `visitInSteps`. */
const visitsPerLook = 512

/** Calls `visit` for each item, with pauses. It is for work of microseconds for each item. */
export function visitInSteps<A>(name: string, items: Iterable<A>, visit: (item: A) => void): Effect.Effect<void>
export function visitInSteps<A>(items: Iterable<A>, visit: (item: A) => void): Effect.Effect<void>
export function visitInSteps<A>(...values: MaybeNamed<[Iterable<A>, (item: A) => void]>): Effect.Effect<void> {
  const [name, items, visit] = withName(values, 2)
  return Effect.gen(function* () {
    const steps = new SynchronousSteps(name)
    let count = 0
    for (const item of items) {
      visit(item)
      if (isStepFull(++count) || (count % visitsPerLook === 0 && steps.isTimeOver())) yield* pauseOf(steps)
    }
    steps.endStep()
  })
}

type EffectStep<A, E, R> = (item: A) => Effect.Effect<unknown, E, R>

/** Runs `step` for one item after the other, with pauses. */
export function forEachInSteps<A, E, R>(name: string, items: Iterable<A>, step: EffectStep<A, E, R>): Effect.Effect<void, E, R>
export function forEachInSteps<A, E, R>(items: Iterable<A>, step: EffectStep<A, E, R>): Effect.Effect<void, E, R>
export function forEachInSteps<A, E, R>(...values: MaybeNamed<[Iterable<A>, EffectStep<A, E, R>]>): Effect.Effect<void, E, R> {
  const [name, items, step] = withName(values, 2)
  return Effect.gen(function* () {
    const steps = new Steps(name)
    for (const item of items) {
      if (steps.isDue()) yield* pauseOf(steps)
      yield* step(item)
    }
  })
}

/** Cuts the items into the steps of a job. Effect's `chunksOf` copies the rest of the array for each chunk, which takes quadratic time. */
export const slicesOf = <A>(items: ReadonlyArray<A>, length: number): Array<Array<A>> =>
  Array.from({ length: Math.ceil(items.length / length) }, (_, at) => items.slice(at * length, (at + 1) * length))

/** @deprecated Use `Steps`. All jobs that begin in the same turn share its time. */
export class SharedSteps extends Steps {}

type Pacing = Pick<Steps, "isDue" | "resume">

const drive = (job: Iterator<unknown>, steps: Pacing): void => {
  while (job.next().done !== true) if (steps.isDue()) return steps.resume(() => drive(job, steps))
  if (steps instanceof SynchronousSteps) steps.endStep()
}

/** Runs a job that yields between its items. A short job has ended when this returns, and a long one continues in later turns. */
export function runInSteps(name: string, job: Iterator<unknown>): void
export function runInSteps(job: Iterator<unknown>, steps?: Pacing): void
export function runInSteps(first: string | Iterator<unknown>, second?: Iterator<unknown> | Pacing): void {
  if (typeof first === "string") drive(second as Iterator<unknown>, new SynchronousSteps(first))
  else drive(first, (second as Pacing | undefined) ?? new SynchronousSteps())
}

/** Runs the job until it ends or must pause. */
const takeStep = <A>(job: Iterator<unknown, A>, steps: SynchronousSteps): IteratorResult<unknown, A> => {
  let result = job.next()
  while (result.done !== true && !steps.isDue()) result = job.next()
  steps.endStep()
  return result
}

/** `runInSteps` for a caller that waits for the job's result. */
export function finishInSteps<A>(name: string, job: Iterator<unknown, A>): Promise<A>
export function finishInSteps<A>(job: Iterator<unknown, A>): Promise<A>
export async function finishInSteps<A>(...values: MaybeNamed<[Iterator<unknown, A>]>): Promise<A> {
  const [name, job] = withName(values, 1)
  for (const steps = new SynchronousSteps(name); ; await steps.pause()) {
    const result = takeStep(job, steps)
    if (result.done === true) return result.value
  }
}

/** The same as an effect. */
export function inSteps<A>(name: string, job: () => Iterator<unknown, A>): Effect.Effect<A>
export function inSteps<A>(job: () => Iterator<unknown, A>): Effect.Effect<A>
export function inSteps<A>(...values: MaybeNamed<[() => Iterator<unknown, A>]>): Effect.Effect<A> {
  const [name, job] = withName(values, 1)
  return Effect.gen(function* () {
    for (const [steps, begun] = [new SynchronousSteps(name), job()]; ; yield* pauseOf(steps)) {
      const result = takeStep(begun, steps)
      if (result.done === true) return result.value
    }
  })
}

/** Runs such a job without a pause. */
export const finishAtOnce = <A>(job: Iterator<unknown, A>): A => {
  for (;;) {
    const result = job.next()
    if (result.done === true) return result.value
  }
}
