/**
 * A checkpoint of very many shards lets the event loop turn.
 */
import { expect, it, onTestFinished, vi } from "vitest"
import type { FileShard } from "../src/engines/file/FileShard.js"
import { WriteBehind } from "../src/engines/file/checkpoints/WriteBehind.js"

it("takes several turns for shards that need no write any more", async () => {
  const options = { segmentBytes: 1024, compactSegmentBytes: 1024, now: () => 0 }
  const writeBehind = new WriteBehind({} as never, options, () => true)
  const [sortedInTurns, flushedInTurns] = [new Set<number>(), new Set<number>()]
  let [nowMs, turn] = [0, 0]
  const removedShard = () => ({
    get options() {
      sortedInTurns.add(turn)
      return {}
    },
    get removed() {
      flushedInTurns.add(turn)
      return true
    },
    committed: 0,
    tail: { sizeBytes: 0, count: 0 }
  })
  const slowMachine = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  const countTurns = (): NodeJS.Immediate =>
    setImmediate(() => {
      turn++
      counter = countTurns()
    })
  let counter = countTurns()
  onTestFinished(() => {
    slowMachine.mockRestore()
    clearImmediate(counter)
  })
  await writeBehind.flushAll(Array.from({ length: 200 }, removedShard) as unknown as Array<FileShard>)
  expect(Math.min(sortedInTurns.size, flushedInTurns.size)).toBeGreaterThan(5)
})
