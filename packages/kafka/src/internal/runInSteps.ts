/**
 * Runs a long job in bounded steps, for code that has no fiber. A short job ends within the call that starts it.
 */
import type { Time } from "@effectmq/messaging/Time"

const unitsPerTurn = 40_000

/** The job yields the work that it has done since it last yielded. A unit is about a tenth of a microsecond. */
export const runInSteps = (time: Pick<Time, "after">, job: Iterator<number>): void => {
  for (let units = 0; units < unitsPerTurn; ) {
    const next = job.next()
    if (next.done === true) return
    units += next.value
  }
  time.after(0, () => runInSteps(time, job))
}
