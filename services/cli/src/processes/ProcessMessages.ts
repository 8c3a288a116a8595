/**
 * What the processes of `effectmq start --processes N` hear of each other, through the one that started them.
 */
import process from "node:process"
import * as Effect from "effect/Effect"

/** Each sends it when it has started, and gets it back when all have. */
export const restoredMessage = "restored"

export const allRestored = Effect.callback<void>((resume) => {
  process.on("message", (message) => {
    if (message === restoredMessage) resume(Effect.void)
  })
  process.send?.(restoredMessage)
})
