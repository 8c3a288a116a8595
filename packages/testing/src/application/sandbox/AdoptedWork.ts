/**
 * Moves work that a library has given to Node's real event loop into a simulated process: timers, immediates and zlib streams.
 *
 * It uses private fields of Node's resources, which `checkNodeInternals` verifies before each run.
 */
import { types } from "node:util"
import type { VirtualProcess } from "../../world/VirtualProcess.js"
import type { VirtualTimer } from "../../world/TimerHeap.js"
import { callOrigin } from "./callOrigin.js"

type Callback = (...values: Array<unknown>) => void

interface NodeTimeout extends Pick<NodeJS.Timeout, "hasRef"> {
  refresh(): this
  close(): void
  _idleTimeout: number
  readonly _repeat: number | null
  /** Null or undefined once the timer is cleared. */
  readonly _onTimeout: Callback | null | undefined
  readonly _timerArgs: ReadonlyArray<unknown> | undefined
}

interface NodeImmediate {
  _onImmediate: Callback | null
  readonly _argv: ReadonlyArray<unknown> | undefined
}

interface ZlibHandle {
  init: Callback
  write: Callback
  readonly writeSync: Callback
}

interface CryptoJob {
  run(): unknown
}

/** The longest delay of a real timer, 24 days. */
const neverMs = 2 ** 31 - 1

export class AdoptedWork {
  private readonly timersByTimeout = new Map<NodeTimeout, VirtualTimer>()
  private threadPoolCaller: string | undefined

  /** Called while Node constructs the resource. Returns false for a type that cannot be adopted. */
  adopt(process: VirtualProcess, type: string, resource: object): boolean {
    if (type === "Timeout") this.timeout(process, resource as NodeTimeout)
    else if (type === "Immediate") this.immediate(process, resource as NodeImmediate)
    else if (type === "ZLIB") this.zlib(process, resource as ZlibHandle)
    else if (type.endsWith("REQUEST")) this.cryptoJob(resource as CryptoJob)
    else return false
    return true
  }

  /** Returns the origin of the first job of `node:crypto` that went to the thread pool since the last call. */
  takeThreadPoolUse(): string | undefined {
    const { threadPoolCaller } = this
    this.threadPoolCaller = undefined
    return threadPoolCaller
  }

  clear(): void {
    for (const timeout of this.timersByTimeout.keys()) {
      timeout.close()
      // Node keeps the timer of `AbortSignal.timeout` for as long as its signal, and this closure would keep both in memory with the whole run.
      Reflect.deleteProperty(timeout, "refresh")
    }
    this.timersByTimeout.clear()
  }

  /** The real timer stays armed and never fires, so that it still records `clearTimeout` and `unref`. */
  private timeout(process: VirtualProcess, timeout: NodeTimeout): void {
    const earlier = this.timersByTimeout.get(timeout)?.close()
    const fire = () => {
      if (timeout._onTimeout) timeout._onTimeout(...(timeout._timerArgs ?? []))
      else timer.close()
    }
    const timer = process.timer(fire, timeout._idleTimeout, Boolean(timeout._repeat))
    timer.hasRef = () => Boolean(timeout._onTimeout) && timeout.hasRef()
    timeout._idleTimeout = neverMs
    // Node reuses the cleared timer of a socket, and has already armed it with the real delay.
    if (earlier !== undefined) Object.getPrototypeOf(timeout).refresh.call(timeout)
    timeout.refresh = () => {
      timer.refresh()
      return timeout
    }
    this.timersByTimeout.set(timeout, timer)
  }

  private immediate(process: VirtualProcess, immediate: NodeImmediate): void {
    const { _argv = [], _onImmediate } = immediate
    const task = process.immediate(() => _onImmediate?.(..._argv))
    // Node clears the field both in `clearImmediate` and after the real turn. Only the former must cancel the task.
    let hasHadTurn = false
    const realTurn = () => {
      hasHadTurn = true
    }
    Object.defineProperty(immediate, "_onImmediate", {
      get: () => realTurn,
      set: () => {
        task.cancelled ||= !hasHadTurn
      }
    })
  }

  /** An asynchronous job has a callback, or returns a promise. */
  private cryptoJob(job: CryptoJob): void {
    const { run } = job
    job.run = (...values) => {
      const result = run.apply(job, values)
      if ("ondone" in job || types.isPromise(result)) this.threadPoolCaller ??= callOrigin()
      return result
    }
  }

  /** Each chunk is processed at once, and its callback runs as a task of the process. */
  private zlib(process: VirtualProcess, handle: ZlibHandle): void {
    const { init } = handle
    handle.init = (...values) => {
      const onProcessed = values.find((value) => typeof value === "function") as Callback
      handle.write = (...chunk) => {
        handle.writeSync(...chunk)
        process.immediate(() => onProcessed.call(handle))
      }
      return init.apply(handle, values)
    }
  }
}
