/**
 * The worker thread that runs jq, as WebAssembly with a memory of at most 256 MiB. A program sees no file and no variable of the broker.
 */
import { parentPort } from "node:worker_threads"
import { loadJq } from "jq-wasm/inline"
import type { JqResult } from "../../core/Frame.js"
import { type JqCall, jqLimits } from "../../core/functions/jq.js"

const jq = await loadJq()

/** jq continues after an error in one of several input values, and its exit code is that of the last. The output of `debug` is no error. */
const errorIn = (stderr: string): string | undefined => /jq: (error \(at .*)/s.exec(stderr.replace(/^\["DEBUG:",.*$/gm, ""))?.[1]

const resultOf = ({ input, program }: JqCall): JqResult => {
  // The space keeps a program that begins with a dash from being read as an option.
  const { exitCode, stderr, stdout } = jq.raw(input, ` ${program}`, ["--compact-output"])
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
