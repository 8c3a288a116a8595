/**
 * Moves work that a library has given to Node's real event loop into a simulated process: timers, immediates and zlib streams.
 *
 * It uses private fields of Node's resources. Sandbox.test.ts fails if a release of Node changes them.
 */
import type { VirtualProcess } from "../../VirtualProcess.js"

type Callback = (...values: Array<unknown>) => void

interface NodeTimeout extends Pick<NodeJS.Timeout, "hasRef"> {
  refresh(): this
  close(): void
  _idleTimeout: number
  readonly _repeat: number | null
  /** Null once the timer is cleared. */
  readonly _onTimeout: Callback | null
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

/** The longest delay of a real timer, 24 days. */
const neverMs = 2 ** 31 - 1

export class AdoptedWork {
  private readonly timeouts = new Set<NodeTimeout>()
  private readonly cryptoJobs: Array<object> = []

  /** Called while Node constructs the resource. Returns false for a type that cannot be adopted. */
  adopt(process: VirtualProcess, type: string, resource: object): boolean {
    if (type === "Timeout") this.timeout(process, resource as NodeTimeout)
    else if (type === "Immediate") this.immediate(process, resource as NodeImmediate)
    else if (type === "ZLIB") this.zlib(process, resource as ZlibHandle)
    else if (type.endsWith("REQUEST")) this.cryptoJobs.push(resource)
    else return false
    return true
  }

  /** Whether a job of `node:crypto` went to the thread pool since the last call. Synchronous jobs have no callback. */
  takeThreadPoolUse(): boolean {
    return this.cryptoJobs.splice(0).some((job) => "ondone" in job)
  }

  clear(): void {
    for (const timeout of this.timeouts) {
      timeout.close()
      // Node keeps the timer of `AbortSignal.timeout` for as long as its signal, and this closure would keep both in memory with the whole run.
      Reflect.deleteProperty(timeout, "refresh")
    }
    this.timeouts.clear()
  }

  /** The real timer stays armed and never fires, so that it still records `clearTimeout` and `unref`. */
  private timeout(process: VirtualProcess, timeout: NodeTimeout): void {
    const fire = () => {
      if (timeout._onTimeout === null) timer.cancelled = true
      else timeout._onTimeout(...(timeout._timerArgs ?? []))
    }
    const timer = process.timer(fire, timeout._idleTimeout, timeout._repeat !== null)
    timer.hasRef = () => timeout._onTimeout !== null && timeout.hasRef()
    timeout._idleTimeout = neverMs
    timeout.refresh = () => {
      timer.refresh()
      return timeout
    }
    this.timeouts.add(timeout)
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
