/** The wall clock may jump, and a timer cannot be longer than 24 days. */
const stepMsMax = 60_000

/** Runs the task once the wall clock has reached `dueMs`, never within this call. Returns how to cancel. */
export const atTime = (dueMs: number, nowMs: () => number, task: () => void): (() => void) => {
  const wait = () => setTimeout(check, Math.max(1, Math.min(dueMs - nowMs(), stepMsMax)))
  const check = (): void => {
    if (nowMs() < dueMs) timer = wait()
    else task()
  }
  let timer = wait()
  return () => clearTimeout(timer)
}
