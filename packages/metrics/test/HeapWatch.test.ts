import { execFile } from "node:child_process"
import { promisify } from "node:util"
import { expect, it } from "vitest"

/** Fills its heap, frees it, and then allocates nothing more. It imports the built module. */
const program = `
  import { HeapWatch } from "@effectmq/metrics/process/HeapWatch"
  const watch = HeapWatch.defaultValue()
  const turn = () => new Promise((resolve) => setTimeout(resolve, 1))
  let kept = []
  for (; watch.nearlyFull() === undefined; await turn()) kept.push(Array.from({ length: 10_000 }, (_, at) => ({ at })))
  console.log(Math.round(watch.nearlyFull().limitBytes / 2 ** 20))
  kept = undefined
  while (watch.nearlyFull() !== undefined) await new Promise((resolve) => setTimeout(resolve, 100))
`

it("notices a heap that fills before the process dies, and that it was freed in an idle process", async () => {
  // V8 can promote a whole semi-space of 32 MiB at once, so the last fifth of the heap must be larger than that.
  const flags = ["--max-old-space-size=192", "--input-type=module", "--eval", program]
  const { stdout } = await promisify(execFile)(process.execPath, flags, { cwd: import.meta.dirname })
  expect(stdout.trim()).toBe("192")
}, 60_000)
