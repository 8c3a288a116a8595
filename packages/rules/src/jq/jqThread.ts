/**
 * The worker thread that runs jq, as WebAssembly with a bounded memory. A program sees no file and no variable of the broker.
 */
import { parentPort, workerData } from "node:worker_threads"
import { loadJq } from "jq-wasm/inline"
import type { JqResult } from "../core/Frame.js"
import { type JqCall, jqLimits } from "../core/functions/jq.js"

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

const resultOf = ({ input, program }: JqCall): JqResult => {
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

// The first call compiles much of jq, which must not count against a program's time.
resultOf({ program: ".", input: "0", timeoutMs: 0 })
parentPort?.on("message", (call: JqCall) => parentPort?.postMessage(resultOf(call)))
parentPort?.postMessage("ready")
