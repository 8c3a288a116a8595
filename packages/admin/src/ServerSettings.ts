/**
 * The settings of this node with their sources: as it was started, and as they are now, with what the cluster's metadata says.
 *
 * They are here before there is any metadata; `ClusterSettings` brings in what that says. A part that can follow a change is given
 * `live`; what only the start reads takes `atStart`.
 */
import { contradictions } from "@effectmq/schemas/config/Contradictions"
import { type ConfigProblem, problemToString } from "@effectmq/schemas/config/ConfigError"
import type { Overlaid } from "@effectmq/schemas/config/DynamicSettings"
import { type Live, LiveCell } from "@effectmq/schemas/config/Live"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"
import { invalidRewriteRule } from "@effectmq/messaging/topics/core/TopicRewrite"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

export interface ServerSettingsService {
  /** As file, environment and flags say. */
  readonly atStart: Resolved
  /** As it is now; and what the metadata says and this node leaves aside. */
  readonly overlaid: LiveCell<Overlaid>
  /** `atStart` with what has changed in file, environment and flags since, as far as it can hold while the node runs. */
  readonly configured?: LiveCell<Resolved>
  readonly live: Live<Settings>
}

export class ServerSettings extends Context.Service<ServerSettings, ServerSettingsService>()("@effectmq/admin/ServerSettings") {}

export const make = (atStart: Resolved): ServerSettingsService => {
  const overlaid = new LiveCell<Overlaid>({ resolved: atStart, ignored: [] })
  return {
    atStart,
    overlaid,
    configured: new LiveCell(atStart),
    live: overlaid.map(({ resolved }) => resolved.settings)
  }
}

/** As file, environment and flags say now. */
export const configuredNow = ({ atStart, configured }: ServerSettingsService): Resolved => configured?.current ?? atStart

export const warnOfRetiredKeys = ({ retired = [] }: Resolved): Effect.Effect<void> =>
  Effect.forEach(retired, (problem) => Effect.logWarning(`a setting is ignored: ${problemToString(problem)}`), { discard: true })

export const layer = (atStart: Resolved): Layer.Layer<ServerSettings> =>
  Layer.effect(
    ServerSettings,
    Effect.map(warnOfRetiredKeys(atStart), () => make(atStart))
  )

/** What does not fit together, and what a key's own schema cannot tell. */
export const clashes = (resolved: Resolved): ReadonlyArray<ConfigProblem> => {
  const value = resolved.settings["mqtt.rewrite"]
  const invalid = invalidRewriteRule(value)
  const source = resolved.sources["mqtt.rewrite"]
  return invalid === undefined
    ? contradictions(resolved)
    : [
        ...contradictions(resolved),
        { key: "mqtt.rewrite", source, value, expected: `rules that can be used: ${invalid.message}`, suggestion: undefined }
      ]
}
