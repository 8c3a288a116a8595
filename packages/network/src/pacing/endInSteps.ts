/**
 * Ends many connections in steps. The steps are counted and not timed, because most of the cost comes afterwards, when the sockets close.
 */
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"

export const endedPerTurn = 256

/** `later` runs a task in the next turn. */
export const endInSteps = <C>(
  connections: Iterable<C>,
  end: (connection: C) => void,
  later: (task: () => void) => void
): void => {
  let count = 0
  const job = function* () {
    for (const connection of connections) yield end(connection)
  }
  runInSteps({ isDue: () => ++count % endedPerTurn === 0, resume: later }, job())
}
