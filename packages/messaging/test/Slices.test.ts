import { type SlicedWork, Slices } from "@effectmq/messaging/scheduling/Slices"
import { makeSlices } from "@effectmq/messaging/scheduling/makeSlices"
import * as fc from "fast-check"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"

class Counted implements SlicedWork {
  done = 0
  constructor(public wanted: number) {}

  step(): boolean {
    if (this.done < this.wanted) this.done++
    return this.done < this.wanted
  }
}

describe("Slices", () => {
  it("does a part at once and the rest in later turns, in turns with other work", () => {
    const turns: Array<() => void> = []
    const slices = new Slices((task) => turns.push(task), 300)
    const long = new Counted(100_000)
    const short = new Counted(5)
    slices.run(long)
    expect(long.done).toBe(300)
    slices.run(short)
    expect(short.done).toBe(0)
    turns.shift()?.()
    expect(long.done).toBeLessThan(700)
    expect(short.done).toBe(5)
    expect(slices.pendingCount).toBe(1)
  })

  it("does all of all work within so many steps each turn", async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat(2000), { maxLength: 20 }), fc.integer({ min: 1, max: 500 }), (sizes, stepsPerTurn) => {
        const time = new ManualTime()
        const slices = new Slices((task) => time.afterTick(task), stepsPerTurn)
        const works = sizes.map((size) => new Counted(size))
        for (const work of works) slices.run(work)
        time.endTick()
        expect(works.map(({ done }) => done)).toEqual(sizes)
        expect(slices.pendingCount).toBe(0)
      })
    )
  })

  it("shares the time of a turn with the work of other tenants", () => {
    let nowMs = 0
    const clock = vi.spyOn(performance, "now").mockImplementation(() => nowMs)
    onTestFinished(() => clock.mockRestore())
    const time = new ManualTime()
    const works = Array.from({ length: 10 }, () => new Counted(10_000))
    for (const work of works) {
      const step = (): boolean => {
        nowMs += 0.01
        return work.step()
      }
      makeSlices(time).run({ step })
    }
    // The first steps are limited only by their number.
    expect(works.map(({ done }) => done)).toEqual(works.map(() => 2000))
    while (time.pending > 0) {
      const fromMs = nowMs
      time.endTurn()
      expect(nowMs - fromMs).toBeLessThan(35)
    }
    expect(works.every(({ done }) => done === 10_000)).toBe(true)
  })

  it("does short work at once after long work has ended in a turn whose time was over", () => {
    const time = new ManualTime()
    const isTimeOver = () => true
    const slices = new Slices(
      (task) => time.afterTick(task),
      2000,
      () => () => isTimeOver
    )
    const [long, short] = [new Counted(2010), new Counted(5)]
    slices.run(long)
    time.endTurn()
    slices.run(short)
    expect([long.done, short.done]).toEqual([2010, 5])
  })

  it("does not search the waiting work from the start for each piece", () => {
    const turns: Array<() => void> = []
    const slices = new Slices((task) => turns.push(task), 10)
    const works = Array.from({ length: 1000 }, () => new Counted(150))
    for (const work of works) slices.run(work)
    // Each new iterator of a set scans the slots of the entries that were deleted from its front.
    const values = vi.spyOn(Set.prototype, "values")
    while (turns.length > 0) turns.shift()?.()
    const searchCount = values.mock.calls.length
    values.mockRestore()
    expect(works.every(({ done }) => done === 150)).toBe(true)
    expect(searchCount).toBe(0)
  })

  it("takes up again work that paused, and goes on with others where one throws", () => {
    const time = new ManualTime()
    const slices = new Slices((task) => time.afterTick(task), 10)
    const work = new Counted(3)
    slices.run(work)
    work.wanted = 6
    slices.run(work)
    expect(work.done).toBe(6)
    const broken: SlicedWork = {
      step: () => {
        throw new Error("broken")
      }
    }
    expect(() => slices.run(broken)).toThrow("broken")
    const after = new Counted(50)
    slices.run(after)
    time.endTick()
    expect(after.done).toBe(50)
  })
})
