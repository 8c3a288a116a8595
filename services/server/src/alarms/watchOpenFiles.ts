/**
 * Reports that the process has no file descriptors left. Node then closes each new connection by itself, and tells the listener nothing.
 */
import { Meters } from "@effectmq/metrics/Meters"
import { repeatEvery } from "@effectmq/runtime/clock/Ticks"
import { isOutOfFiles, openFilesMax } from "@effectmq/storage/disk/OpenFiles"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

const checkMs = 2000
const checksPerLine = 30

export const watchOpenFiles: Layer.Layer<never, never, Meters> = Layer.effectDiscard(
  Effect.gen(function* () {
    const help = "Checks, one every two seconds, at which the process had no file descriptor left"
    const exhausted = (yield* Meters).counter("effectmq_open_files_exhausted_total", help)
    // Reading the limit needs a descriptor too.
    const limitAtStart = openFilesMax()
    let quietChecks = 0
    const check = Effect.suspend(() => {
      quietChecks--
      if (!isOutOfFiles()) return Effect.void
      exhausted.value++
      if (quietChecks > 0) return Effect.void
      quietChecks = checksPerLine
      const line =
        "no file descriptors are left, so new connections are refused: raise the limit of open files (ulimit -n, LimitNOFILE)"
      return Effect.annotateLogs(Effect.logWarning(line), { limitAtStart })
    })
    yield* Effect.forkScoped(repeatEvery(checkMs)(check))
  })
)
