/**
 * Compares topics and topic filters for an authorizer of your own.
 */
import { coversLevels, type Levels, levelsOf } from "./acl/core/FilterRelation.js"

/** A wildcard must be a whole level, and `#` must be the last one [MQTT-4.7.1-1], [MQTT-4.7.1-2]. */
const isWellFormed = (levels: Levels): boolean =>
  levels.every((level, at) => level === "+" || (level === "#" && at === levels.length - 1) || !/[+#]/.test(level))

/**
 * Whether a right to the filter `granted` includes `requested`, which is a topic or a whole filter. So `a/+` covers `a/b` and `a/+`, but not
 * `a/#`. A wildcard at the start does not cover topics that begin with `$`. A malformed or empty filter covers nothing.
 */
export const covers = (granted: string, requested: string): boolean => {
  const levels = levelsOf(granted)
  return granted !== "" && coversLevels(levels, levelsOf(requested)) && isWellFormed(levels)
}

/** Whether a user name or a client id can be put into a filter as one level. A client named `+` would otherwise get the topics of all. */
export const isLevel = (text: string): boolean => /^[^$/+#\0][^/+#\0]*$/.test(text)
