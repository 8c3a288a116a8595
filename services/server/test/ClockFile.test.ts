import { expect, it } from "vitest"
import { stateAfterStop } from "../src/storage/ClockFile.js"

const dayMs = 86_400_000
const stored = { trustedMs: 100 * dayMs, isAgreed: true, boot: { id: "first", uptimeMs: 5_000 } }
const rebooted = { id: "second", uptimeMs: 9_000 }

it("measures a stop by the machine's uptime, whatever the clock says", () => {
  const state = stateAfterStop(stored, { id: "first", uptimeMs: 5_000 + 3 * dayMs }, 500 * dayMs)
  expect(state).toEqual({ trustedMs: 103 * dayMs, isAgreed: true })
})

it("after a reboot believes a short stop, and doubts a long one for an hour", () => {
  expect(stateAfterStop(stored, rebooted, 100.5 * dayMs)).toBeUndefined()
  expect(stateAfterStop(stored, rebooted, 108 * dayMs)).toEqual({
    trustedMs: 100 * dayMs,
    isAgreed: false,
    graceLeftMs: 3_600_000
  })
})

it("after a reboot doubts a clock that went back, and continues an earlier doubt", () => {
  expect(stateAfterStop(stored, undefined, 0)).toEqual({ trustedMs: 100 * dayMs, isAgreed: false })
  expect(stateAfterStop({ ...stored, graceLeftMs: 7 }, rebooted, 100.5 * dayMs)?.graceLeftMs).toBe(7)
})
