/**
 * The worker thread that runs jq, as WebAssembly with a bounded memory. A program sees no file and no variable of the broker.
 */
import { parentPort, workerData } from "node:worker_threads"
import { loadJq } from "jq-wasm/inline"
import type { JqResult } from "../core/Frame.js"
import { jqLimits } from "../core/functions/jq.js"

/** Calls of one program. With several inputs, the program must compile, and must neither read further inputs nor halt. */
export interface JqBatch {
  readonly program: string
  readonly inputs: ReadonlyArray<string>
}

export interface JqAnswer {
  /** By input. An input without a result must be run alone. */
  readonly results: ReadonlyArray<JqResult | undefined>
  readonly elapsedMs: number
}

interface WasmMemory {
  readonly buffer: ArrayBuffer
  grow(pages: number): number
}

/** The part of the global that is used here. Node's types do not declare it. */
declare const WebAssembly: { readonly Memory: { readonly prototype: WasmMemory } }

const pageBytes = 64 * 1024
const { memoryBytesMax } = workerData as { readonly memoryBytesMax: number }

// The library has no option for its limit. It grows its memory through this method, and treats an error as the end of its memory.
const { grow } = WebAssembly.Memory.prototype
WebAssembly.Memory.prototype.grow = function (pages) {
  if (this.buffer.byteLength + pages * pageBytes > memoryBytesMax) throw new RangeError("jq has reached its limit of memory")
  return grow.call(this, pages)
}

let hasLostOutput = false

// The library collects a program's output in an array that it replaces with larger ones.
globalThis.Uint8Array = new Proxy(Uint8Array, {
  construct: (target, values) => {
    hasLostOutput ||= typeof values[0] === "number" && values[0] > memoryBytesMax
    if (hasLostOutput) throw new RangeError("jq has reached its limit of output")
    return Reflect.construct(target, values)
  }
})

const jq = await loadJq()

/** jq continues after an error in one of several input values, and its exit code is that of the last. The output of `debug` is no error. */
const errorIn = (stderr: string): string | undefined => /jq: (error \(at .*)/s.exec(stderr.replace(/^\["DEBUG:",.*$/gm, ""))?.[1]

const resultOf = (program: string, input: string): JqResult => {
  // The space keeps a program that begins with a dash from being read as an option.
  const { exitCode, stderr, stdout } = jq.raw(input, ` ${program}`, ["--compact-output"])
  // jq continues after a failed write, and its streams stay broken, so the thread must end.
  if (hasLostOutput) throw new RangeError("jq has reached its limit of output")
  if (exitCode !== 0) return { error: stderr.replace(/^jq: /, "").slice(0, 500) || `the program has halted with ${exitCode}` }
  const error = errorIn(stderr)
  if (error !== undefined) return { error: error.slice(0, 500) }
  return stdout.length > jqLimits.outputLengthMax
    ? { error: `the output has more than ${jqLimits.outputLengthMax} characters` }
    : { lines: stdout.trim() }
}

/** Other input could run into the text of the next message. */
const isOneValue = (input: string): boolean => {
  try {
    JSON.parse(input)
    return true
  } catch {
    return false
  }
}

/** Compiles the program once. Each input gives one line, with an array of its outputs, or with null after an error. */
const resultsOf = ({ inputs, program }: JqBatch): JqAnswer["results"] => {
  const areValues = inputs.map(isOneValue)
  const values = inputs.filter((_, index) => areValues[index])
  const result = resultOf(`try [${program}\n] catch null`, values.join("\n"))
  const lines = "lines" in result ? result.lines.split("\n") : []
  if (lines.length !== values.length) return []
  let at = 0
  return areValues.map((isValue) => {
    const line = isValue ? lines[at++] : "null"
    return line === "null" ? undefined : { lines: line.slice(1, -1) }
  })
}

const answerOf = (batch: JqBatch): JqAnswer => {
  const beganMs = performance.now()
  const results = batch.inputs.length === 1 ? [resultOf(batch.program, batch.inputs[0])] : resultsOf(batch)
  return { results, elapsedMs: performance.now() - beganMs }
}

// The first call compiles much of jq, which must not count against a program's time.
resultOf(".", "0")
parentPort?.on("message", (batch: JqBatch) => parentPort?.postMessage(answerOf(batch)))
parentPort?.postMessage("ready")
