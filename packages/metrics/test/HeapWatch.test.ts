import { execFile } from "node:child_process"
import { promisify } from "node:util"
import { expect, it } from "vitest"

/** Fills its heap, frees it, and then allocates nothing more. It imports the built module. */
const program = `
  import { HeapWatch } from "@effectmq/metrics/process/HeapWatch"
  const watch = HeapWatch.defaultValue()
  const turn = () => new Promise((resolve) => setTimeout(resolve, 1))
  let kept = []
  for (; watch.nearlyFull() === undefined; await turn()) kept.push(Array.from({ length: 5000 }, (_, at) => ({ at })))
  console.log(Math.round(watch.nearlyFull().limitBytes / 2 ** 20))
  kept = undefined
  while (watch.nearlyFull() !== undefined) await new Promise((resolve) => setTimeout(resolve, 100))
`

it("notices a heap that fills before the process dies, and that it was freed in an idle process", async () => {
  const flags = ["--max-old-space-size=64", "--input-type=module", "--eval", program]
  const { stdout } = await promisify(execFile)(process.execPath, flags, { cwd: import.meta.dirname })
  expect(stdout.trim()).toBe("64")
}, 60_000)
