/**
 * One process of an application, with the supervisor that restarts it.
 *
 * It behaves as a Node program does. Unless it has a handler for them, an uncaught exception, an unhandled rejection and a signal end it.
 * So does having no connection, no server and no timer left. A failed assertion is not a crash: it fails the run.
 */
import { constants } from "node:os"
import hostProcess from "node:process"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type { EntryFile, Main, Variables } from "../Application.js"
import type { ProcessMoment } from "../ProcessFault.js"
import type { SimulatedNetwork } from "../network/SimulatedNetwork.js"
import type { VirtualProcess } from "../world/VirtualProcess.js"
import type { VirtualWorld } from "../world/VirtualWorld.js"
import type { Described, Direction } from "../sockets/Described.js"
import { cannotRunEffect3, errorsInFiberFailure, isEffect3 } from "./effect3.js"
import { isError, isFailedAssertion, messageOf } from "./errors.js"
import { EntryProgram, isEntryFile } from "./modules/EntryProgram.js"
import { ProcessState } from "./ProcessState.js"
import type { ServerOwner, SimulatedServer } from "../sockets/SimulatedServer.js"
import type { SimulatedSocket } from "../sockets/SimulatedSocket.js"

export interface ProcessSurroundings {
  readonly world: VirtualWorld
  readonly network: SimulatedNetwork
  /** What the process finds in its environment, in addition to the variables of the test. */
  readonly variables?: Variables | undefined
  violation(text: string): void
  count(what: string): void
  mayFaultsCome(): boolean
  onCrash?(reason: string): void
  onMoment(moment: ProcessMoment, process: ApplicationProcess): void
}

const restartMs = 1_000
/** The time between SIGTERM and SIGKILL, as with `docker stop`. */
const graceMs = 10_000
/** A Node process survives these signals without a handler. */
const ignoredSignals: ReadonlyArray<NodeJS.Signals> = ["SIGCHLD", "SIGCONT", "SIGPIPE", "SIGURG", "SIGUSR1", "SIGWINCH"]

const causesMax = 16

/** Finds a failed assertion also inside the errors in which `Effect.tryPromise`, Effect 3's `runPromise` and libraries wrap it. */
const assertionIn = (error: unknown, depth = 0): Error | undefined => {
  if (!isError(error) || depth > causesMax) return undefined
  if (isFailedAssertion(error)) return error
  return [error.cause, ...errorsInFiberFailure(error)].map((inner) => assertionIn(inner, depth + 1)).find(isError)
}

export class ApplicationProcess implements ServerOwner {
  readonly world: VirtualWorld
  readonly network: SimulatedNetwork
  readonly process: VirtualProcess
  readonly sockets = new Set<SimulatedSocket>()
  readonly serversByPort = new Map<number, SimulatedServer>()
  /** Each start replaces it. */
  state: ProcessState
  /** A job whose `Main` has returned. */
  isDone = false
  hasReachedCluster = false
  /** It has sent or received a message, or written to a table. */
  hasWorked = false
  /** A job that returned with an open connection, which a fault may still break. */
  private isExposed = false
  /** The fault `terminate` has sent it SIGTERM, and will restart it. */
  private isStopping = false
  private isExiting = false
  /** It has been idle since it emitted `beforeExit`. */
  private hasEmittedBeforeExit = false
  private readonly variables: Variables
  private exits = 0
  private lastExit = ""

  constructor(
    readonly name: string,
    private readonly main: Main | EntryFile,
    readonly isJob: boolean,
    private readonly around: ProcessSurroundings
  ) {
    this.world = around.world
    this.network = around.network
    this.process = around.world.process(name)
    this.process.kill()
    this.variables = { ...hostProcess.env, ...around.variables, ...(isEntryFile(main) ? main.env : {}) }
    this.state = this.newState()
  }

  /** How it has ended by itself, for the message of a failure. */
  get exitReport(): string | undefined {
    const times = this.exits === 1 ? "once" : `${this.exits} times`
    return this.exits === 0 ? undefined : `${this.name} has exited ${times}, last because ${this.lastExit}`
  }

  start(): void {
    const { main, process } = this
    if (process.alive || this.isDone) return
    this.closeSockets()
    process.revive()
    this.state = this.newState()
    this.isStopping = this.isExiting = this.hasEmittedBeforeExit = false
    this.log("starts")
    const { incarnation } = process
    const { program } = this.state
    const run = async () => {
      if (program !== undefined) return program.run()
      const result = typeof main === "function" && !Effect.isEffect(main) ? main() : main
      if (isEffect3(result)) return this.around.violation(`the process "${this.name}" returned ${cannotRunEffect3}`)
      if (!Effect.isEffect(result)) return void (await result)
      const exit = await process.run(Effect.scoped(result as Effect.Effect<unknown>))
      if (Exit.isFailure(exit)) throw Cause.squash(exit.cause)
    }
    const ifCurrent =
      <A>(then: (value: A) => void) =>
      (value: A) =>
        process.incarnation === incarnation && then(value)
    process.post(
      () =>
        void run().then(
          ifCurrent(() => program === undefined && this.returned()),
          ifCurrent((error) => this.crash(error, "unhandledRejection"))
        )
    )
  }

  /** After a power loss, the brokers learn that its connections are gone only when it starts again. */
  kill(how: "kill" | "powerLoss"): void {
    this.process.kill()
    this.state.flush()
    this.serversByPort.clear()
    if (how === "kill") this.closeSockets()
  }

  /** Sends SIGTERM, and kills the process if it outlasts the grace period. Resolves in the driver when the process is gone. */
  terminate(): Promise<void> {
    const { root } = this.world
    this.isStopping = true
    this.signal("SIGTERM")
    return new Promise((resolve) => {
      const timer = root.timer(() => this.exit(`it was still running ${graceMs / 1000} seconds after SIGTERM`), graceMs, false)
      this.process.whenGone(() => {
        timer.cancelled = true
        root.post(resolve)
      })
    })
  }

  signal(name: NodeJS.Signals): void {
    if (name === "SIGKILL") return this.dieOf(name)
    this.process.post(() => {
      if (!this.state.handlers.emit(name, name, constants.signals[name]) && !ignoredSignals.includes(name)) this.dieOf(name)
    })
  }

  /** As in Node, the handlers of `exit` do not run. */
  dieOf(signal: NodeJS.Signals): void {
    if (signal === "SIGABRT") this.fail(`of ${signal}`)
    else this.exit(`of ${signal}`)
  }

  crash(error: unknown, origin: NodeJS.UncaughtExceptionOrigin = "uncaughtException"): void {
    if (!this.process.alive) return
    const assertion = assertionIn(error)
    if (assertion !== undefined) return this.around.violation(`an assertion failed in ${this.name}: ${assertion.message}`)
    const { handlers } = this.state
    try {
      if (origin === "unhandledRejection" && handlers.emit(origin, error, Promise.resolve())) return
      handlers.emit("uncaughtExceptionMonitor", error, origin)
      if (handlers.emit("uncaughtException", error, origin)) return
    } catch (thrown) {
      handlers.removeAllListeners(origin === "unhandledRejection" && handlers.listenerCount(origin) > 0 ? origin : undefined)
      return this.crash(thrown)
    }
    this.emitExit(1)
    this.fail(`of ${messageOf(error)}`)
  }

  /** `process.exit`. */
  exitWith(code: number): void {
    if (!this.process.alive) return
    this.emitExit(code)
    if (code !== 0) return this.fail(`it called process.exit(${code})`)
    this.returned()
    this.exit("it called process.exit(0)")
  }

  /** Called after each of its tasks. */
  exitIfIdle(): void {
    const { process, serversByPort, sockets, state } = this
    const handles = [...sockets, ...serversByPort.values()]
    if (handles.some(({ isReferenced }) => isReferenced) || process.hasWork) {
      this.hasEmittedBeforeExit = false
      return
    }
    const code = () => Number(hostProcess.exitCode ?? 0)
    // The handlers must run in a task of the process.
    if (!this.hasEmittedBeforeExit && state.handlers.listenerCount("beforeExit") > 0) {
      this.hasEmittedBeforeExit = true
      process.post(() => state.handlers.emit("beforeExit", code()))
    } else if (state.handlers.listenerCount("exit") > 0) {
      process.post(() => {
        this.emitExit(code())
        this.exitIdle(code())
      })
    } else this.exitIdle(state.lastExitCode)
  }

  observe(direction: Direction, peerName: string, { isMessage, text }: Described): void {
    this.world.note(`${this.name} ${direction === "sent" ? "->" : "<-"} ${peerName}: ${text}`)
    if (!isMessage) return
    this.hasWorked = true
    this.around.count(`application messages ${direction}`)
    this.around.onMoment(direction, this)
  }

  log(text: string): void {
    this.world.note(`${this.name}: ${text}`)
  }

  /** Loggers print process ids, host names and paths, so the output is not part of the trace hash. */
  private newState(): ProcessState {
    const program = isEntryFile(this.main) ? new EntryProgram(this.main) : undefined
    return new ProcessState({ ...this.variables }, (text) => this.world.record(`${this.name}: ${text}`), program)
  }

  /** An entry file has no function that could return, so its exit code says whether it has finished. */
  private exitIdle(code: number): void {
    if (this.process.alive && this.state.program?.isEvaluated) {
      if (code !== 0) return this.fail(`it had set process.exitCode to ${code}`)
      this.returned()
    }
    this.exit("it had no connection and no timer left")
  }

  private emitExit(code: number): void {
    if (this.isExiting) return
    this.isExiting = true
    try {
      this.state.handlers.emit("exit", code)
    } catch (error) {
      if (this.process.alive) this.log(`a handler of exit has thrown ${messageOf(error)}`)
    }
  }

  /** A job that returns after SIGTERM may have given up its work, so it runs again. */
  private returned(): void {
    if (!this.isJob || this.isDone || this.isStopping) return
    this.isDone = true
    this.isExposed = this.sockets.size > 0 && this.around.mayFaultsCome()
    this.log("has finished")
  }

  /** A job is not restarted after its `Main` has returned, so a later failure fails the run, unless a fault may have caused it. */
  private fail(reason: string): void {
    if (this.isDone && this.process.alive) {
      this.countExit(reason)
      if (!this.isExposed) this.around.violation(`the job "${this.name}" had returned, and then it exited because ${reason}`)
    }
    if (this.process.alive) this.around.onCrash?.(reason)
    this.exit(reason)
  }

  private countExit(reason: string): void {
    this.exits++
    this.lastExit = reason
    this.log(`exits because ${reason}`)
    this.around.count("application exits")
  }

  private exit(reason: string): void {
    const { process, world } = this
    if (!process.alive) return
    this.kill("kill")
    if (this.isDone) return
    if (this.isStopping) return this.log(`stops because ${reason}`)
    this.countExit(reason)
    const { incarnation } = process
    world.root.post(() => process.incarnation === incarnation && this.start(), restartMs)
  }

  private closeSockets(): void {
    for (const socket of [...this.sockets]) socket.close()
  }
}
