/**
 * The types of resolved settings, which `Settings` produces and the checks for contradictions read.
 */
import type { ConfigProblem, Source } from "./ConfigError.js"
import type { KeyType } from "./Key.js"
import type { keys } from "./Keys.js"

export type Settings = { readonly [Name in keyof typeof keys]: KeyType<(typeof keys)[Name]> }
export type KeyName = keyof Settings

export interface Resolved {
  readonly settings: Settings
  readonly sources: Readonly<Record<KeyName, Source>>
  /** The given keys that no longer exist. They are ignored. */
  readonly retired?: ReadonlyArray<ConfigProblem>
}
