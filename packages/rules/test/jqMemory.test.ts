import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { expect, it, onTestFinished } from "vitest"
import { runJq } from "../src/internal/jq/runJq.js"

const lengthOf = (count: number) => runJq("default", { program: `"x" * ${count} | length`, input: "0", timeoutMs: 60_000 })

it("a program gets only a share of a small budget", async () => {
  Object.assign(processMemory, { limitBytes: 256 * 2 ** 20, workingBytes: 80 * 2 ** 20 })
  onTestFinished(() => void (processMemory.limitBytes = processMemory.workingBytes = Number.POSITIVE_INFINITY))
  expect(await lengthOf(5_000_000)).toEqual({ lines: "5000000" })
  const repeated = await runJq("default", { program: '("x" * 100000) as $s | range(200) | $s', input: "0", timeoutMs: 60_000 })
  expect(repeated).toEqual({ error: expect.stringContaining("writing output failed") })
  expect(await lengthOf(50_000_000)).toEqual({ error: expect.stringContaining("too much memory") })
})
