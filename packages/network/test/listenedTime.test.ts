import { describe, expect, it } from "vitest"
import { listenedTime } from "../src/connections/listenedTime.js"

describe("listenedTime", () => {
  it("leaves out the time in which the process stood still", () => {
    let now = 5000
    const listenedMs = listenedTime(() => now)
    now += 250
    expect(listenedMs()).toBe(5250)
    // Suspended for an hour: what peers sent meanwhile has not been read yet.
    now += 3_600_000
    expect(listenedMs()).toBe(6250)
    now += 250
    expect(listenedMs()).toBe(6500)
  })
})
