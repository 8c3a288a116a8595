import { describe, expect, it } from "vitest"
import { AgreedClock } from "../src/clock/AgreedClock.js"
import { agreementOf } from "../src/clock/Agreement.js"

const hourMs = 3_600_000
const dayMs = 24 * hourMs
const startMs = 1_700_000_000_000
const exactly = (timeMs: number) => ({ earliestMs: timeMs, latestMs: timeMs })

const started = (wrongByMs = 0) => {
  const host = { passedMs: 0, sleptMs: 0, wrongByMs }
  const trueMs = () => startMs + host.passedMs + host.sleptMs
  const clock = new AgreedClock({ wallMs: () => trueMs() + host.wrongByMs, uptimeMs: () => host.passedMs })
  const release = clock.use()
  /** How far the times for stamps and for deletions are ahead of the true time. */
  const errors = () => {
    clock.review()
    return { stamps: clock.nowMs() - trueMs(), deletions: clock.nowMs() - clock.postponedMs() - trueMs() }
  }
  return { clock, errors, host, release, trueMs }
}

describe("the agreement of clocks", () => {
  it("is the median, and needs a majority", () => {
    expect(agreementOf([9 * dayMs, dayMs, dayMs + 20], 3, undefined)).toEqual(exactly(dayMs + 20))
    expect(agreementOf([0, dayMs, dayMs, dayMs], 4, undefined)).toEqual(exactly(dayMs))
    expect(agreementOf([dayMs, dayMs], 5, dayMs)).toBeUndefined()
  })

  it.each([2, 3])("between two of %i that differ is the one that has not jumped, or else a range", (count) => {
    expect(agreementOf([dayMs, 9 * dayMs], count, dayMs + 30)).toEqual(exactly(dayMs))
    expect(agreementOf([dayMs, 9 * dayMs], count, 9 * dayMs)).toEqual(exactly(9 * dayMs))
    expect(agreementOf([dayMs, 9 * dayMs], count, undefined)).toEqual({ earliestMs: dayMs, latestMs: 9 * dayMs })
  })
})

describe("a node of a cluster", () => {
  it.each([8 * dayMs, -8 * dayMs])("that starts %i ms off deletes nothing, and then uses the agreed time", (wrongByMs) => {
    const { clock, errors, trueMs } = started(wrongByMs)
    expect(clock.nowMs() - clock.postponedMs()).toBe(0)
    clock.follow(exactly(trueMs()))
    expect(errors()).toEqual({ stamps: 0, deletions: 0 })
    expect(clock.problem()).toContain(wrongByMs > 0 ? "8 days ahead" : "8 days behind")
  })

  it("ignores a jump at once, and for as long as it is cut off", () => {
    const { clock, errors, host, trueMs } = started()
    clock.follow(exactly(trueMs()))
    host.wrongByMs = 8 * dayMs
    expect(clock.nowMs()).toBe(trueMs())
    host.passedMs += 30 * dayMs
    expect(errors()).toEqual({ stamps: 0, deletions: 0 })
  })

  it("uses its own clock while that is close", () => {
    const { clock, errors, trueMs } = started(800)
    clock.follow(exactly(trueMs()))
    expect([errors().stamps, clock.problem()]).toEqual([800, undefined])
  })
})

describe("a single node", () => {
  const alone = () => {
    const node = started()
    node.clock.followHost()
    return node
  }

  it.each([8 * dayMs, -8 * dayMs])("stamps by the later and deletes by the earlier time after a jump of %i ms", (byMs) => {
    const { clock, errors, host } = alone()
    host.wrongByMs = byMs
    expect(errors()).toEqual({ stamps: Math.max(0, byMs), deletions: Math.min(0, byMs) })
    expect(clock.problem()).toContain("for another 24 hours")
    expect(clock.postponedMs(clock.nowMs())).toBe(0)
    host.wrongByMs = 0
    expect([errors(), clock.problem()]).toEqual([{ stamps: 0, deletions: 0 }, undefined])
  })

  it("keeps the postponement until the next review, for a caller that has read the time before the correction", () => {
    const { clock, host, trueMs } = alone()
    host.wrongByMs = 8 * dayMs
    const nowMs = clock.nowMs()
    host.wrongByMs = 0
    clock.nowMs()
    expect(nowMs - clock.postponedMs()).toBe(trueMs())
  })

  it("accepts each jump after a grace period of its own", () => {
    const { errors, host } = alone()
    host.wrongByMs = hourMs
    errors()
    host.passedMs += 23 * hourMs
    host.wrongByMs = 8 * dayMs
    expect(errors().deletions).toBe(0)
    host.passedMs += hourMs
    expect(errors().deletions).toBe(hourMs)
    host.passedMs += dayMs
    expect(errors().deletions).toBe(8 * dayMs)
  })

  it("accepts a jump at once without a grace period", () => {
    const { clock, errors, host } = alone()
    host.wrongByMs = dayMs
    errors()
    clock.graceMs = 0
    expect([errors().deletions, clock.problem()]).toEqual([dayMs, undefined])
  })

  it("does not take sleep for a jump", () => {
    const { clock, errors, host } = alone()
    clock.countSleepBy(() => 777 + host.passedMs + host.sleptMs)
    host.sleptMs = 8 * dayMs
    expect([errors(), clock.problem()]).toEqual([{ stamps: 0, deletions: 0 }, undefined])
  })

  it("continues its doubt after a restart", () => {
    const before = alone()
    before.host.wrongByMs = 8 * dayMs
    before.errors()
    before.clock.graceMs = hourMs
    const { clock, errors, host } = started(8 * dayMs)
    clock.resume(before.clock.state())
    clock.followHost()
    expect(errors().deletions).toBe(0)
    host.passedMs += hourMs
    expect(errors().deletions).toBe(8 * dayMs)
  })

  it("leaves the host's clock alone once it has stopped", () => {
    const { clock, errors, host, release } = alone()
    host.wrongByMs = -dayMs
    errors()
    release()
    expect([clock.nowMs(), clock.postponedMs()]).toEqual([startMs - dayMs, 0])
  })
})
