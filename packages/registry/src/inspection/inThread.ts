/**
 * Runs an inspection in the process's one thread for them: the libraries take up to a second for a schema within the limits, and cannot
 * yield. The thread starts with the first call and ends a while after the last. If it dies, its call fails and the next gets a new one.
 *
 * The thread also ends once its heap has outgrown its share of the budget, because only that returns all of its memory.
 *
 * Tenants take turns. A call that is interrupted while it waits costs nothing.
 */
import { Worker } from "node:worker_threads"
import { IdleThread } from "@effectmq/runtime/caches/IdleThread"
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import { threadShares, youngGenerationMebibytes } from "@effectmq/runtime/memory/threadShares"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { InvalidSchema } from "../ParsedSchema.js"
import type { RegistryError } from "../RegistryError.js"
import { decided } from "../decided.js"
import type { InspectionAnswer, Inspections } from "./inspect.js"

/** Node cannot run the sources, so from there it takes the built file. */
const script = new URL(
  import.meta.url.endsWith(".ts") ? "../../dist/inspection/inspectorThread.js" : "./inspectorThread.js",
  import.meta.url
)

const turns = new FairQueue({ runningMax: 1 })
let current: Worker | undefined
let answered: ((answer: InspectionAnswer, heapBytes: number) => void) | undefined

const stop = async (): Promise<void> => {
  const worker = current
  current = undefined
  await worker?.terminate()
}

const idleThread = new IdleThread(stop)

const start = (): Worker => {
  // The stack is that of the main thread, which compiles what passes here. A lower limit of the heap could end the whole process, because
  // V8 cannot stop a thread inside `JSON.parse`.
  const resourceLimits = { maxOldGenerationSizeMb: 1024, stackSizeMb: 1, maxYoungGenerationSizeMb: youngGenerationMebibytes() }
  const worker = new Worker(script, { execArgv: [], resourceLimits, workerData: { decoding: threadShares.decoding } })
  const ended = (why: unknown) => {
    if (current !== worker) return
    current = undefined
    answered?.({ defect: `the thread that inspects schemas has ended: ${why}` }, 0)
  }
  return worker
    .on("message", ([answer, heapBytes]: [InspectionAnswer, number]) => answered?.(answer, heapBytes))
    .on("error", ended)
    .on("exit", ended)
}

const ask = (call: unknown) =>
  new Promise<InspectionAnswer>((resolve) => {
    idleThread.keep()
    current ??= start()
    const worker = current
    worker.ref()
    answered = (answer, heapBytes) => {
      answered = undefined
      if (heapBytes > 2 * threadShares.decoding) return resolve(stop().then(() => answer))
      worker.unref()
      idleThread.release()
      resolve(answer)
    }
    worker.postMessage(call)
  })

type Inspect = (name: keyof Inspections, given: ReadonlyArray<unknown>) => Effect.Effect<InspectionAnswer>

/** Where inspections run. A simulation has no threads, and provides its own. */
export const Inspector = Context.Reference("@effectmq/registry/Inspector", {
  defaultValue: (): { readonly inspect: Inspect } => ({
    inspect: (name, given) => turns.runForCurrent(Effect.uninterruptible(Effect.promise(() => ask([name, given]))))
  })
})

export const inThread = <Name extends keyof Inspections>(
  name: Name,
  ...given: Parameters<Inspections[Name]>
): Effect.Effect<ReturnType<Inspections[Name]>, RegistryError> =>
  Effect.flatMap(
    Effect.flatMap(Inspector, ({ inspect }) => inspect(name, given)),
    (answer) =>
      decided(() => {
        if ("result" in answer) return answer.result as ReturnType<Inspections[Name]>
        throw "invalid" in answer ? new InvalidSchema(answer.invalid) : new Error(answer.defect)
      })
  )
