/**
 * What the processes of `effectmq start --processes N` hear of each other, through the one that started them.
 */
import process from "node:process"
import type { ProcessRestartsService } from "@effectmq/server/OtherProcesses"
import * as Effect from "effect/Effect"

/** Each sends it when it has restored its sessions, and gets it back when all have. */
export const restoredMessage = "restored"
/** One has ended, and is started again. */
export const restartMessage = "restart"

/** After this it counts as lost. */
const restartMsMax = 45_000

export const allRestored = Effect.async<void>((resume) => {
  process.on("message", (message) => {
    if (message === restoredMessage) resume(Effect.void)
  })
  process.send?.(restoredMessage)
})

export const followRestarts = (): ProcessRestartsService => {
  const waiting: Array<() => void> = []
  let deadline: NodeJS.Timeout | undefined
  const end = () => {
    clearTimeout(deadline)
    deadline = undefined
    for (const callback of waiting.splice(0)) callback()
  }
  process.on("message", (message) => {
    if (message === restartMessage) deadline ??= setTimeout(end, restartMsMax).unref()
    else if (message === restoredMessage) end()
  })
  return {
    isUnderWay: () => deadline !== undefined,
    whenOver: (callback) => (deadline === undefined ? callback() : void waiting.push(callback))
  }
}
