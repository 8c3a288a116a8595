/**
 * Lets a start wait for a killed broker that still holds the data directory. Linux frees the memory of a process before its locks and ports,
 * which takes a while with a large heap. A script cannot wait for that if it has killed the broker's parent, which is gone at once.
 */
import { join } from "node:path"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"

const pauseMs = 20
const waitMsMax = 30_000

/** `PF_EXITING` of the kernel. */
const exitingFlag = 4

/** `stat` is the content of `/proc/PID/stat`. A zombie has released everything once its other threads are gone. */
const isExiting = (stat: string): boolean => {
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ")
  const [state, flags, threads] = [fields[0], Number(fields[6]), Number(fields[17])]
  return (flags & exitingFlag) !== 0 && (state !== "Z" || threads > 1)
}

/** Returns at once if the last owner is gone or running, or if the system has no `/proc`. The directory's lock still decides. */
export const awaitKilledOwner = (dataDir: string): Effect.Effect<void, never, FileSystem.FileSystem> =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    const pid = Number(yield* files.readFileString(join(dataDir, "lock.owner")))
    for (let waitedMs = 0; waitedMs < waitMsMax; waitedMs += pauseMs) {
      if (!isExiting(yield* files.readFileString(`/proc/${pid}/stat`))) return
      yield* Effect.sleep(pauseMs)
    }
  }).pipe(Effect.ignore)
