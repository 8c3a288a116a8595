/**
 * Runs work that may change all persistent sessions, no faster than the journal writes them. Clients take turns in the journal,
 * so a client that connects would otherwise wait behind all of these changes.
 */
import type { Session } from "./core/Session.js"
import type { SessionContext } from "./core/SessionPorts.js"

/** Steps between two looks at the journal. Shorter work never waits for it. */
const stepsPerLook = 2000

/** `step` changes one session, and returns whether there is more to do. */
export const changeInSteps = ({ journal, slices }: SessionContext<Session>, step: () => boolean): void => {
  let count = 0
  const work = {
    step: (): boolean => {
      if (!step()) return false
      if (++count % stepsPerLook !== 0) return true
      journal.whenCaughtUp(() => slices.run(work))
      return false
    }
  }
  slices.run(work)
}

/** Changes one of the sessions in each step, and then calls `done`. */
export const changeEach = (
  context: SessionContext<Session>,
  sessions: Iterator<Session>,
  change: (session: Session) => void,
  done?: () => void
): void =>
  changeInSteps(context, () => {
    const next = sessions.next()
    if (next.done === true) done?.()
    else change(next.value)
    return next.done !== true
  })
