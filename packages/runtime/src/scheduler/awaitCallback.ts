/**
 * Waits for a callback from a state machine, a queue or a list of listeners.
 *
 * `Effect.callback` continues the fiber inside the call of `resume`. The fiber would then run while the notifier is in the middle of a change,
 * and a line of waiters that wake each other would grow the stack. Here the fiber continues once the notifier's synchronous code has ended,
 * and still in the same turn of the event loop. Timers and other callbacks that have nothing left to do need only `Effect.callback`.
 */
import * as Effect from "effect/Effect"

/** After this many fibers have woken each other in a row, the event loop gets a turn. */
const chainLengthMax = 1024

const resolved = Promise.resolve()
/** The position of the running fiber in its chain, or 0 if no fiber was woken here. */
let chainLength = 0

const runAfterCaller = (task: () => void): void => {
  const length = chainLength + 1
  if (length > chainLengthMax) return void setImmediate(task)
  void resolved.then(() => {
    chainLength = length
    try {
      task()
    } finally {
      chainLength = 0
    }
  })
}

/**
 * Only the first call of `resume` counts. If it comes before `register` returns, the fiber does not pause. `register` may return an effect
 * that runs if the fiber is interrupted, which can also happen between the call of `resume` and the fiber's next step.
 */
export const awaitCallback = <A, E = never>(
  register: (resume: (outcome: Effect.Effect<A, E>) => void) => Effect.Effect<void> | void
): Effect.Effect<A, E> =>
  Effect.callback<A, E>((resume) => {
    let state: "registering" | "waiting" | "resumed" = "registering"
    const onInterrupt = register((outcome) => {
      const before = state
      state = "resumed"
      if (before === "registering") resume(outcome)
      else if (before === "waiting") runAfterCaller(() => resume(outcome))
    })
    if (state === "registering") state = "waiting"
    return onInterrupt
  })
