/**
 * Brings what the cluster's metadata says into the settings of this node: once as it starts, and with every change from then on.
 *
 * What does not hold here (a key of a newer version, a value that does not fit what this node was started with) is left aside and
 * told in the log; see `schemas/config/DynamicSettings`.
 */
import { Metadata } from "@effectmq/metadata/Metadata"
import { problemToString } from "@effectmq/schemas/config/ConfigError"
import { overlay } from "@effectmq/schemas/config/DynamicSettings"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { clashes, configuredNow, ServerSettings, warnOfRetiredKeys } from "@effectmq/admin/ServerSettings"

export const layer: Layer.Layer<never, never, Metadata | ServerSettings> = Layer.effectDiscard(
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const serverSettings = yield* ServerSettings
    const { configured, overlaid } = serverSettings
    const runFork = Effect.runForkWith(yield* Effect.context<never>())
    yield* warnOfRetiredKeys(serverSettings.atStart)
    let told = new Set<string>()
    const follow = () => {
      const now = overlay(configuredNow(serverSettings), metadata.image().configByKey.inOrder(), clashes)
      overlaid.set(now)
      const problems = new Set(now.ignored.map(problemToString))
      for (const problem of problems) {
        if (told.has(problem)) continue
        runFork(Effect.logWarning("a dynamic setting is ignored on this node").pipe(Effect.annotateLogs({ problem })))
      }
      told = problems
    }
    const stop = metadata.onChange(({ after, before }) => {
      if (before.configByKey !== after.configByKey) follow()
    })
    const stopFollowing = configured?.onChange(follow)
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        stop()
        stopFollowing?.()
      })
    )
    follow()
  })
)
