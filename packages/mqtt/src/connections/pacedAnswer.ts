/**
 * One write can end the wait of thousands of clients, so their answers are spread over several turns of the event loop.
 */
import type { Session } from "../sessions/core/Session.js"

/** Returns a function that runs `answer` at once, or in a later turn if this one has had many. */
export const pacedAnswer = ({ context: { answers } }: Session, answer: () => void): (() => void) => {
  const step = () => {
    answer()
    return false
  }
  return () => answers.run({ step })
}
