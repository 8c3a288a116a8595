/**
 * Passes over very many unchanged queues are skipped, but for a shorter time if retention may have shortened a stream.
 */
import { expect, it, onTestFinished, vi } from "vitest"
import { QueuePasses, queueChanges } from "../src/scheduling/QueueChanges.js"

it.each([
  [false, 600_000],
  [true, 60_000]
])("with hasStreams %s, repeats a pass over unchanged queues after %d ms", (hasStreams, skipMs) => {
  const hadStreams = queueChanges.hasStreams
  const clock = vi.spyOn(performance, "now").mockReturnValue(0)
  onTestFinished(() => {
    clock.mockRestore()
    queueChanges.hasStreams = hadStreams
  })
  queueChanges.hasStreams = hasStreams
  const passes = new QueuePasses()
  passes.begin(5000)
  clock.mockReturnValue(skipMs)
  expect(passes.isNeeded).toBe(false)
  clock.mockReturnValue(skipMs + 1)
  expect(passes.isNeeded).toBe(true)
})
