import { onTestFinished, vi } from "vitest"

/** Until the test ends, every look at the clock takes `lookMs`, so that jobs in steps pause however fast the machine is. */
export const slowClock = (lookMs = 1): void => {
  let nowMs = performance.now()
  const clock = vi.spyOn(performance, "now").mockImplementation(() => (nowMs += lookMs))
  onTestFinished(() => clock.mockRestore())
}
