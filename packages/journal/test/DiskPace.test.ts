import { expect, it } from "vitest"
import { DiskPace } from "../src/replica/DiskPace.js"

const measured = () => {
  let nowMs = 0
  const warnings: Array<string> = []
  const pace = new DiskPace(
    (message) => warnings.push(message),
    () => nowMs
  )
  /** One sync each second. Without `othersMs`, the node owns no group. */
  const run = (seconds: number, ownMs: number, othersMs?: number) => {
    for (let second = 0; second < seconds; second++) {
      nowMs += 1000
      pace.synced(ownMs)
      if (othersMs !== undefined) pace.compared(ownMs, othersMs)
    }
    return pace.isSlow
  }
  return { run, warnings }
}

it("takes a disk for slow only if it is much slower than the others for ten seconds", () => {
  const { run, warnings } = measured()
  expect([run(100, 2000, 1000), run(100, 40, 1), run(5, 1000, 2), run(5, 2, 2), run(5, 1000, 2)]).toEqual(Array(5).fill(false))
  expect([run(5, 1000, 2), run(100, 1000, 2), warnings.length]).toEqual([true, true, 1])
})

it("keeps a disk slow until it has recovered for a while, and for twice as long after a relapse", () => {
  const { run } = measured()
  expect([run(10, 1000, 2), run(1000, 1000), run(29, 2), run(1, 2)]).toEqual([true, true, true, false])
  expect([run(10, 1000, 2), run(59, 2), run(1, 2)]).toEqual([true, true, false])
  expect([run(1000, 2), run(10, 1000, 2), run(30, 2)]).toEqual([false, true, false])
})
