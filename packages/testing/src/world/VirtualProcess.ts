/**
 * One process of a `VirtualWorld`: what is scheduled while a task of it runs belongs to it. It can be killed between any two of its
 * tasks (or in the middle of one, which then speaks to nobody any more), started again, and paused; it has clocks and randomness of
 * its own.
 *
 * Invariants
 * - Nothing that a killed process had scheduled ever runs; nothing it schedules afterwards is taken.
 * - A fiber that `run` or `start` has started, and every fiber forked from it, takes no step after the kill, even if another process wakes it.
 * - While it is paused its tasks wait, and time goes on.
 * - Immediates run first in, first out; timers by the time they are due, which its own rate of time decides. Which of both kinds
 *   comes first is drawn, where the world draws.
 */
import { AsyncResource } from "node:async_hooks"
import { Scheduler } from "@effectmq/runtime/scheduler/Scheduler"
import { AgreedClock } from "@effectmq/runtime/clock/AgreedClock"
import { hostClocks } from "@effectmq/runtime/clock/NodeClock"
import * as Cause from "effect/Cause"
import type * as Context from "effect/Context"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as References from "effect/References"
import { MixedScheduler, type Scheduler as FiberScheduler } from "effect/Scheduler"
import * as Scope from "effect/Scope"
import type { Running } from "./HostGlobals.js"
import { type RandomFunctionName, randomFunctionNames } from "./randomFunctions.js"
import { TimerHeap, VirtualTimer } from "./TimerHeap.js"
import { SeededRandom } from "./SeededRandom.js"

/** What it was doing will not be answered. */
export class ProcessKilled extends Data.TaggedError("ProcessKilled")<{ readonly process: string }> {}

/** What a process needs of the world it is in. */
export interface Surroundings {
  readonly nowMs: number
  /** Wall clock of the world at 0. */
  readonly startMs: number
  readonly seed: number
  /** Draws the order of what is due at the same moment; undefined: immediates come before timers. */
  readonly order: SeededRandom | undefined
  /** Whose task is running. */
  readonly current: VirtualProcess
  note(text: string): void
  outside<A>(work: () => Promise<A>): Promise<A>
}

/** Without stacks: those differ between machines, and traces must not. */
const problemOf = (cause: Cause.Cause<unknown>): unknown => {
  const problem = Cause.squash(cause)
  return problem instanceof Error ? `${problem.name}: ${problem.message}` : problem
}

const described = (message: unknown): string =>
  (Array.isArray(message) ? message : [message]).map((part) => (typeof part === "string" ? part : JSON.stringify(part))).join(" ")

/** Watches each task of a process, including the microtasks that follow it. */
export interface Supervisor {
  enter(): void
  leave(): void
  /** The task has thrown. Without a supervisor, that fails the run. */
  crashed(error: unknown): void
}

/**
 * kafkajs keeps a timer for each connection that is set for a time in 1970, and sets it again whenever it fires. At Node's rate of once
 * a millisecond, these timers would be most of a simulation's work. So such a timer is late, as any timer in Node may be.
 */
const pastMsMin = 365 * 86_400_000
const pastTimerMs = 100

export class VirtualProcess implements Running {
  supervisor: Supervisor | undefined
  /** Rises with every start and every kill. */
  incarnation = 0
  alive = true
  paused = false
  /** Simulated time that each of its tasks takes, during which no other of its tasks runs. */
  taskMs = 0
  /** Tasks run so far, in all incarnations. */
  tasksRun = 0
  random: () => number
  /** Each incarnation starts with a new one. */
  agreedClock = new AgreedClock(hostClocks)
  scheduler = this.newScheduler()
  private readonly cryptoStreams = new Map<RandomFunctionName, () => number>()
  private immediates: Array<VirtualTimer> = []
  private immediatesHead = 0
  private readonly timers = new TimerHeap()
  private sequence = 0
  private busyUntilMs = 0
  private tasksLeft = Number.POSITIVE_INFINITY
  private whenKilled: () => void = () => undefined
  private rate = 1
  private baseWorldMs: number
  private baseLocalMs: number
  private bootLocalMs: number
  private wallOffsetMs = 0
  private readonly waiting = new Set<() => void>()
  private scope: Scope.Closeable | undefined

  constructor(
    private readonly world: Surroundings,
    readonly name: string,
    readonly index: number,
    random?: () => number
  ) {
    this.baseWorldMs = this.baseLocalMs = this.bootLocalMs = world.nowMs
    this.random = random ?? this.newRandom()
  }

  // --- life

  /** Gone at once, as by kill -9: nothing of it runs any more. Another may be started in its place. */
  kill(): void {
    if (!this.alive) return
    this.alive = false
    this.incarnation++
    this.scope = undefined
    this.forget()
    for (const tell of [...this.waiting]) tell()
    this.waiting.clear()
  }

  /** Drops whatever it had scheduled. */
  forget(): void {
    this.immediates = []
    this.immediatesHead = 0
    this.timers.clear()
    this.scheduler = this.newScheduler()
    this.busyUntilMs = 0
    this.tasksLeft = Number.POSITIVE_INFINITY
  }

  /** The clock stands still within a task, so the end of the task is known in advance. */
  private newScheduler(): Scheduler {
    return new Scheduler({
      whenTaskEnds: (callback) => callback(this.uptimeMs() + this.taskMs),
      outside: (work) => this.world.outside(work)
    })
  }

  /** Tells once when it is killed, or that it is dead. Answers how to ask no more. */
  whenGone(tell: () => void): () => void {
    if (this.alive) this.waiting.add(tell)
    else tell()
    return () => this.waiting.delete(tell)
  }

  /** A process that was killed begins anew, with nothing to do. */
  revive(): void {
    if (this.alive) throw new Error(`${this.name} is alive`)
    this.alive = true
    this.paused = false
    this.incarnation++
    this.bootLocalMs = this.localMs
    this.agreedClock = new AgreedClock(hostClocks)
    this.scheduler = this.newScheduler()
    this.cryptoStreams.clear()
    this.random = this.newRandom()
  }

  /** Kills it when it has run so many more tasks; `then` runs in the process that asked for it. */
  killAfter(tasks: number, then: () => void): void {
    const asking = this.world.current
    this.tasksLeft = tasks
    this.whenKilled = () => asking.post(then)
  }

  pause(): void {
    this.paused = true
  }

  resume(): void {
    this.paused = false
  }

  /** Runs a task in this process, in a turn of its own. A dead process ignores it. */
  post(task: () => void, delayMs = 0): void {
    if (!this.alive) return
    if (delayMs > 0) this.push(delayMs * this.rate, task, false)
    else this.immediate(task)
  }

  /** Runs an effect in this process. The answer comes to the process that asked. */
  run<A, E>(effect: Effect.Effect<A, E>): Promise<Exit.Exit<A, E | ProcessKilled>> {
    const asking = this.world.current
    return new Promise((resolve) => {
      const killed = () => asking.post(() => resolve(Exit.fail(new ProcessKilled({ process: this.name }))))
      if (!this.alive) return killed()
      this.waiting.add(killed)
      this.post(() => {
        Effect.runFork(Effect.provide(effect, this.logger), { scheduler: this.newFiberScheduler() }).addObserver((exit) => {
          if (this.waiting.delete(killed)) asking.post(() => resolve(exit))
        })
      })
    })
  }

  /** Builds a Layer in this process, which is revived where it is dead. Its resources live until `stop`, or until it is killed. */
  async start<A, E>(layer: Layer.Layer<A, E>): Promise<Exit.Exit<Context.Context<A>, E | ProcessKilled>> {
    if (!this.alive) this.revive()
    const scope = Effect.runSync(Scope.make())
    this.scope = scope
    return this.run(Layer.buildWithScope(layer, scope))
  }

  /** Stops as a signal stops a process: its resources are released in turn; then it is dead. */
  async stop(): Promise<Exit.Exit<void, ProcessKilled>> {
    const exit = await this.run(this.scope === undefined ? Effect.void : Scope.close(this.scope, Exit.void))
    this.kill()
    return exit
  }

  /**
   * Schedules fibers as tasks of the present incarnation. Effect's default would give them to whichever process is running, so a fiber could
   * outlive its process, or be lost with another one. After a kill, a fiber yields at its next step and is never resumed.
   */
  private newFiberScheduler(): FiberScheduler {
    const { incarnation } = this
    const isKilled = () => this.incarnation !== incarnation
    const inTasks = new MixedScheduler("async", (task) => {
      const timer = isKilled() ? undefined : this.immediate(task)
      return () => void timer?.close()
    })
    return {
      executionMode: "async",
      shouldYield: (fiber) => isKilled() || inTasks.shouldYield(fiber),
      makeDispatcher: () => inTasks.makeDispatcher()
    }
  }

  private get logger(): Layer.Layer<never> {
    return Logger.layer([
      Logger.make(({ logLevel, message, cause, fiber }) => {
        const fields = Object.entries(fiber.getRef(References.CurrentLogAnnotations))
          .map(([name, value]) => ` ${name}=${String(value)}`)
          .join("")
        const why = cause.reasons.length === 0 ? "" : `: ${described(problemOf(cause))}`
        this.world.note(`${this.name}: ${logLevel.toUpperCase()} ${described(message)}${fields}${why}`)
      })
    ])
  }

  // --- randomness

  /**
   * A library may keep a pool of random bytes, and the moment of its refill depends on earlier runs. In the process of an application, which
   * has a supervisor, each function therefore has its own stream, so that a refill does not shift the values of the other functions.
   */
  randomFor(name: RandomFunctionName): () => number {
    if (this.supervisor === undefined) return this.random
    let random = this.cryptoStreams.get(name)
    if (random === undefined) {
      // All other streams have positive numbers.
      const stream = -(this.stream * randomFunctionNames.length + randomFunctionNames.indexOf(name))
      random = new SeededRandom(this.world.seed, stream).next
      this.cryptoStreams.set(name, random)
    }
    return random
  }

  private get stream(): number {
    return 1000 * (this.index + 1) + this.incarnation
  }

  private newRandom(): () => number {
    return new SeededRandom(this.world.seed, this.stream).next
  }

  // --- clocks

  /** Its own time, which its rate drives. */
  private get localMs(): number {
    return this.baseLocalMs + (this.world.nowMs - this.baseWorldMs) * this.rate
  }

  wallMs(): number {
    return this.world.startMs + this.localMs + this.wallOffsetMs
  }

  uptimeMs(): number {
    return this.localMs - this.bootLocalMs
  }

  /** Its wall clock jumps; timers do not. */
  jumpClock(ms: number): void {
    this.wallOffsetMs += ms
  }

  /** How fast its clocks and timers go: 1.01 gains ten milliseconds in a second. */
  setRate(rate: number): void {
    this.baseLocalMs = this.localMs
    this.baseWorldMs = this.world.nowMs
    this.rate = rate
  }

  // --- what it schedules

  immediate(task: () => void): VirtualTimer {
    const timer = new VirtualTimer(0, this.sequence++, this.inContext(task), 0, false, this)
    if (this.alive) this.immediates.push(timer)
    return timer
  }

  timer(task: () => void, delayMs: number, repeats: boolean): VirtualTimer {
    if (delayMs < -pastMsMin) return this.push(pastTimerMs, task, repeats)
    // As in Node, a delay below 1 ms is 1 ms.
    return this.push(delayMs > 1 ? delayMs : 1, task, repeats)
  }

  /** Starts the wait of one of its timers again. */
  refresh(timer: VirtualTimer): void {
    timer.postponedToMs = this.localMs + timer.waitMs
    if (timer.isInHeap || !this.alive) return
    timer.dueMs = timer.postponedToMs
    this.timers.push(timer)
  }

  /** Whether Node would keep it running for its timers and immediates. */
  get hasWork(): boolean {
    return this.hasImmediate() || this.timers.hasReferenced
  }

  /** Resolves after so much of its time. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.push(ms, resolve, false))
  }

  /** As in Node, a task that an application schedules for itself sees the `AsyncLocalStorage` of the code that scheduled it. */
  private inContext(task: () => void): () => void {
    if (this.supervisor === undefined || this.world.current !== this) return task
    const resource = new AsyncResource("SimulatedTimer")
    return () => resource.runInAsyncScope(task)
  }

  private push(waitMs: number, task: () => void, repeats: boolean): VirtualTimer {
    const timer = new VirtualTimer(this.localMs + waitMs, this.sequence++, this.inContext(task), waitMs, repeats, this)
    if (this.alive) this.timers.push(timer)
    return timer
  }

  // --- for the world

  /** The moment of the world at which something of it may run. */
  get dueMs(): number {
    if (this.paused || !this.alive) return Number.POSITIVE_INFINITY
    const { busyUntilMs } = this
    if (this.hasImmediate()) return busyUntilMs
    const first = this.timers.first()
    if (first === undefined) return Number.POSITIVE_INFINITY
    const dueMs = this.baseWorldMs + (first.dueMs - this.baseLocalMs) / this.rate
    return dueMs > busyUntilMs ? dueMs : busyUntilMs
  }

  /** Takes the next task that is due; call only where `dueMs` is not later than the present. */
  take(): () => void {
    const { world } = this
    this.tasksRun++
    if (this.taskMs > 0) this.busyUntilMs = world.nowMs + this.taskMs
    const first = this.timers.first()
    if (this.hasImmediate()) {
      const either = first !== undefined && first.dueMs <= this.localMs && world.order !== undefined
      if (!either || world.order.chance(0.5)) return this.takeImmediate()
    }
    const timer = first as VirtualTimer
    this.timers.pop()
    // Rounding must not let a timer see a moment before it was due.
    if (this.localMs < timer.dueMs) {
      this.baseLocalMs = timer.dueMs
      this.baseWorldMs = world.nowMs
    }
    if (timer.repeats) {
      timer.dueMs = this.localMs + timer.waitMs
      timer.sequence = this.sequence++
      this.timers.push(timer)
    }
    return timer.task
  }

  /** A task of it has run. */
  ran(): void {
    if (--this.tasksLeft > 0) return
    const { whenKilled } = this
    this.kill()
    whenKilled()
  }

  private hasImmediate(): boolean {
    const { immediates } = this
    while (this.immediatesHead < immediates.length) {
      if (!(immediates[this.immediatesHead] as VirtualTimer).cancelled) return true
      this.immediatesHead++
    }
    if (immediates.length > 0) {
      this.immediates = []
      this.immediatesHead = 0
    }
    return false
  }

  private takeImmediate(): () => void {
    return (this.immediates[this.immediatesHead++] as VirtualTimer).task
  }
}
