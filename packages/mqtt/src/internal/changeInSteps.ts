/**
 * Runs work that may change all persistent sessions, no faster than the journal writes them. The journal encodes everything that has changed
 * during one write in a single turn of the event loop, so a slow write would otherwise be followed by a long stall.
 */
import type { Session } from "../core/Session.js"
import type { SessionContext } from "../core/SessionPorts.js"

/** Steps between two looks at the journal. Shorter work never waits for it. */
const stepsPerLook = 2000

/** `step` changes one session, and returns whether there is more to do. */
export const changeInSteps = ({ journal, slices }: SessionContext<Session>, step: () => boolean): void => {
  let count = 0
  const work = {
    step: (): boolean => {
      if (!step()) return false
      if (++count % stepsPerLook !== 0 || journal.whenCaughtUp === undefined) return true
      journal.whenCaughtUp(() => slices.run(work))
      return false
    }
  }
  slices.run(work)
}
