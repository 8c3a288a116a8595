import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { expect, it, onTestFinished } from "vitest"
import { runJq } from "../src/internal/jq/runJq.js"

const run = (program: string) => runJq("default", { program, input: "0", timeoutMs: 60_000 })

it.each([
  '"x" * 50000000 | length',
  '("x" * 100000) as $s | range(170) | $s',
  '("x" * 100000) as $s | (range(170) | $s | stderr | empty), 1'
])("%s exceeds the share of a small budget, and the next call works", async (program) => {
  Object.assign(processMemory, { limitBytes: 256 * 2 ** 20, workingBytes: 80 * 2 ** 20 })
  onTestFinished(() => void (processMemory.limitBytes = processMemory.workingBytes = Number.POSITIVE_INFINITY))
  expect(await run(program)).toEqual({ error: expect.stringContaining("too much memory") })
  expect(await run('"x" * 5000000 | length')).toEqual({ lines: "5000000" })
})
