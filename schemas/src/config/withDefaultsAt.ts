/**
 * Applies the defaults of a compatibility level to resolved settings.
 */
import { olderDefaultsAt } from "./Compatibility.js"
import { defaults, type KeyName, type Resolved } from "./Settings.js"

/** A composition can replace a value in code without replacing its source. */
export const isConfigured = ({ settings, sources }: Resolved, key: KeyName): boolean =>
  sources[key].kind !== "default" || (sources[key].name === "" && settings[key] !== defaults[key])

/** Gives every key that is not configured its default at that level. With `isSelected`, the other keys stay as they are. */
export const withDefaultsAt = (
  resolved: Resolved,
  level: number,
  isSelected: (key: KeyName) => boolean = () => true
): Resolved => {
  const older = Object.entries(olderDefaultsAt(level)).filter(
    ([key]) => !isConfigured(resolved, key as KeyName) && isSelected(key as KeyName)
  )
  if (older.length === 0) return resolved
  const source = { kind: "default", name: `compatibility level ${level}` } as const
  return {
    settings: { ...resolved.settings, ...Object.fromEntries(older) },
    sources: { ...resolved.sources, ...Object.fromEntries(older.map(([key]) => [key, source])) }
  }
}
