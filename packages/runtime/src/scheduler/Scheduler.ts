/**
 * The scheduler of a process's long work. It has the clock of the current turn of the event loop and the queue of paused jobs, and it reports
 * the time of each step under the name of its job. Jobs use it through `Steps`, `inSteps` and `turns`.
 * See docs/architecture/runtime.md#long-work.
 *
 * Invariants
 * - Paused jobs continue in the order in which they became due, and at least one continues in each turn.
 * - A step runs after all immediates that were set before its job paused.
 * - Each paused job keeps a callback scheduled until its step has begun. So a step that throws, or a callback that is lost, stalls no other job.
 * - Nothing is scheduled while no job runs or waits.
 */
import { channel } from "node:diagnostics_channel"
import { nextTick } from "node:process"
import { processWide } from "../processWide.js"
import { LinkedList } from "../collections/LinkedList.js"

/** No further step begins once the long work of a turn has taken this long. */
export const turnMsMax = 20
/** Paused jobs get this much of a turn however busy it is, so that a takeover ends under load too. */
const queueMsMin = 10
export const stepMsMax = 10
/** Every step may take this long. Shorter steps are not reported. */
export const stepMsMin = 1

/** The name of a job whose caller gave none. */
export const unnamedJob = "unnamed"

export interface JobStep {
  readonly name: string
  readonly ms: number
}

/** Publishes a `JobStep` after each step. */
export const jobSteps = channel("effectmq:job-step")

/** The event loop, or a test's substitute for it. */
export interface TurnSource {
  afterTick(task: () => void): void
}

export interface SchedulerHost {
  /** Calls back with the time at which the running callback of the event loop ends, including its promises and fibers. */
  whenTaskEnds(callback: (atMs: number) => void): void
  report?(step: JobStep): void
  /** Present in a simulation, which stands still until this real work is done. */
  readonly outside?: <A>(work: () => Promise<A>) => Promise<A>
}

interface PausedJob {
  readonly name: string
  readonly step: () => void
  readonly turns: TurnSource
  state: "paused" | "queued" | "continued"
}

const eventLoop: TurnSource = { afterTick: (task) => void setImmediate(task) }

const limitStep = (ms: number): number => Math.max(stepMsMin, Math.min(stepMsMax, ms))

export class Scheduler {
  /** The time that each paused job may take in this turn. */
  stepMs = stepMsMax
  private readonly queue = new LinkedList<PausedJob>()
  private turn = 0
  private isNextTurnAwaited = false
  private isClaimed = false
  /** The number of jobs that divide the time of the next turn. */
  private shareCount = 0
  /** The time that this turn has left for the queue. */
  private queueMs = turnMsMax
  /** The time that jobs have taken outside the queue in this turn, mostly for their first steps. */
  private unqueuedMs = 0
  /** The time that was passed to `charge` in this turn. */
  private chargedMs = 0
  /** The job that the running task has taken from the queue. */
  private servedName: string | undefined
  /** The job whose time is being measured. It differs from `servedName` while one job runs another. */
  private runningName: string | undefined
  private runningSinceMs = 0
  private isTaskEndAwaited = false

  constructor(readonly host: SchedulerHost) {}

  /** Runs the step in the next turn, or in a later one if other steps fill that turn. */
  enqueue(name: string, step: () => void, turns = eventLoop): void {
    this.scheduleCallback({ name, step, turns, state: "paused" })
  }

  /** Announces a job that will run for `stepMs` in the next turn. */
  reserveShare(): void {
    this.shareCount++
  }

  /** The time that a job which begins now may take before its first pause. */
  firstStepMs(nowMs: number): number {
    const leftMs = this.servedName === undefined ? turnMsMax - this.unqueuedMs : this.queueMs
    return limitStep(leftMs - (this.runningName === undefined ? 0 : nowMs - this.runningSinceMs))
  }

  /** Returns true for one caller in each turn. */
  claimTurn(): boolean {
    if (this.isClaimed) return false
    this.isClaimed = true
    this.awaitNextTurn()
    return true
  }

  /** Measures the job from now until it leaves, another job enters, or the running task ends. */
  enter(name: string, nowMs: number): void {
    this.switchTo(name, nowMs)
    if (this.isTaskEndAwaited) return
    this.isTaskEndAwaited = true
    this.host.whenTaskEnds(this.onTaskEnd)
  }

  leave(nowMs: number): void {
    this.switchTo(this.servedName, nowMs)
  }

  /** Counts a step that has just ended, and that its job has measured itself. */
  addStep(name: string, ms: number): void {
    if (ms < stepMsMin) return
    this.runningSinceMs += ms
    this.spend(name, ms)
  }

  /** Counts work that has just ended, and that has a queue and a share of its own. Paused jobs get that much less time. */
  charge(name: string, ms: number): void {
    if (ms < stepMsMin) return
    this.runningSinceMs += ms
    this.chargedMs += ms
    this.awaitNextTurn()
    this.host.report?.({ name, ms })
  }

  /** A callback runs at most one step, because a promise or a fiber continues only after the callback has returned. */
  private scheduleCallback(job: PausedJob): void {
    const { queue, turn } = this
    job.turns.afterTick(() => {
      const nowMs = performance.now()
      // A test's `TurnSource` runs many callbacks in one task.
      this.endStep(nowMs)
      this.endTurn(turn)
      if (job.state === "paused") {
        job.state = "queued"
        queue.push(job)
      }
      const next = this.queueMs > 0 ? this.takeFirst() : undefined
      if (job.state === "queued") this.scheduleCallback(job)
      if (next === undefined) return
      const { name, step } = next
      this.servedName = name
      this.enter(name, nowMs)
      step()
    })
  }

  private takeFirst(): PausedJob | undefined {
    const { first } = this.queue
    if (first === undefined) return undefined
    this.queue.remove(first)
    first.value.state = "continued"
    return first.value
  }

  private awaitNextTurn(): void {
    if (this.isNextTurnAwaited) return
    this.isNextTurnAwaited = true
    const { turn } = this
    eventLoop.afterTick(() => this.endTurn(turn))
  }

  /** A turn ends when the first callback runs that was scheduled in it. */
  private endTurn(turn: number): void {
    if (turn !== this.turn) return
    this.turn++
    this.queueMs = Math.max(queueMsMin, turnMsMax - this.unqueuedMs - this.chargedMs)
    this.stepMs = limitStep(this.queueMs / Math.max(1, this.shareCount))
    this.shareCount = this.unqueuedMs = this.chargedMs = 0
    this.isNextTurnAwaited = this.isClaimed = false
  }

  private readonly onTaskEnd = (atMs: number): void => {
    this.isTaskEndAwaited = false
    this.endStep(atMs)
  }

  private endStep(nowMs: number): void {
    this.switchTo(undefined, nowMs)
    this.servedName = undefined
  }

  private switchTo(name: string | undefined, nowMs: number): void {
    if (name === this.runningName) return
    if (this.runningName !== undefined) this.spend(this.runningName, Math.max(0, nowMs - this.runningSinceMs))
    this.runningName = name
    this.runningSinceMs = nowMs
  }

  private spend(name: string, ms: number): void {
    if (this.servedName === undefined) this.unqueuedMs += ms
    else this.queueMs -= ms
    if (this.unqueuedMs >= stepMsMin) this.awaitNextTurn()
    if (ms >= stepMsMin) this.host.report?.({ name, ms })
  }
}

const resolved = Promise.resolve()

export const nodeHost: SchedulerHost = {
  // Node runs a tick that a microtask has requested once no microtask is left.
  whenTaskEnds: (callback) => void resolved.then(() => nextTick(() => callback(performance.now()))),
  report: (step) => jobSteps.publish(step)
}

/** A simulation replaces `current`, because each of its processes has a scheduler of its own. */
export const processScheduler: { current: () => Scheduler } = processWide("@effectmq/schemas/Scheduler", () => {
  const scheduler = new Scheduler(nodeHost)
  return { current: () => scheduler }
})
