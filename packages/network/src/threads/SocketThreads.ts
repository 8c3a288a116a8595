/**
 * Lets the listeners of a `Network` give sockets to worker threads. docs/architecture/runtime.md describes the design.
 */
import { Meters } from "@effectmq/metrics/Meters"
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { ConnectionLimits } from "../ConnectionLimits.js"
import { makeLog } from "../listeners/Listener.js"
import { Offload, type OffloadService } from "../listeners/Offload.js"
import { chosenHandles } from "../sockets/chosenHandles.js"
import { ThreadedListener } from "./ThreadedListener.js"
import { ThreadGroup, type ThreadOptions } from "./ThreadGroup.js"

/** By default there are no threads. Only a process that is nothing but a broker allows them. */
export const SocketThreadOptions = Context.Reference("@effectmq/network/threads/SocketThreads", {
  defaultValue: (): ThreadOptions => ({ countMax: 0 })
})

/** The main thread cannot keep more threads busy. */
const usefulCountMax = 4

/** Each process needs one core for its main thread. */
export const optionsFor = (cores: number, processes: number): ThreadOptions => ({
  countMax: Math.max(0, Math.min(usefulCountMax, Math.floor(cores / processes) - 1))
})

export const layer: Layer.Layer<never, never, ConnectionLimits | Meters> = Layer.effect(
  Offload,
  Effect.gen(function* () {
    const [options, limits, meters] = [yield* SocketThreadOptions, yield* ConnectionLimits, yield* Meters]
    let group: ThreadGroup | undefined
    meters.gauge("effectmq_socket_threads", "Threads that serve sockets and TLS", () => group?.size ?? 0)
    meters.gauge(
      "effectmq_socket_thread_connections",
      "Connections whose sockets are in threads",
      () => group?.links.reduce((sum, link) => sum + link.sockets.size, 0) ?? 0
    )
    const failures = meters.counter("effectmq_socket_thread_failures_total", "Socket threads that have failed")
    if (options.countMax === 0) return undefined
    const threads = new ThreadGroup(options, limits.memoryBudget ?? noBudget, failures, makeLog(yield* Effect.context<never>()))
    group = threads
    yield* Effect.addFinalizer(() => Effect.promise(() => threads.stop()))
    const offload: OffloadService = Effect.fnUntraced(function* (parts) {
      const handles = yield* chosenHandles
      if (handles === undefined) return undefined
      const listener = new ThreadedListener(parts, threads, limits, handles)
      yield* Effect.addFinalizer(() => Effect.sync(() => listener.stop()))
      return listener
    })
    return offload
  })
)
