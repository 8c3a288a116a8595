/**
 * The worker thread that parses, compiles and compares new schemas.
 */
import { parentPort } from "node:worker_threads"
import { InvalidSchema } from "../ParsedSchema.js"
import { type InspectionAnswer, type Inspections, inspections } from "./inspect.js"

const answerTo = (name: keyof Inspections, given: ReadonlyArray<unknown>): InspectionAnswer => {
  try {
    return { result: Reflect.apply(inspections[name], undefined, given) }
  } catch (error) {
    return error instanceof InvalidSchema ? { invalid: error.message } : { defect: String(error) }
  }
}

parentPort?.on("message", ([name, given]: Parameters<typeof answerTo>) => parentPort?.postMessage(answerTo(name, given)))
