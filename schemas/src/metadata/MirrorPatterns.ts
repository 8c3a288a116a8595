/**
 * Which topics and groups a mirror copies. In a pattern, `*` stands for any text.
 */
import type { MirrorOptions } from "./ClusterMirror.js"
import { isReservedTopic } from "../ReservedTopics.js"

const matches = (pattern: string, name: string): boolean => {
  const [first, ...middle] = pattern.split("*")
  const last = middle.pop()
  if (last === undefined) return pattern === name
  if (!name.startsWith(first)) return false
  let at = first.length
  for (const part of middle) {
    at = name.indexOf(part, at)
    if (at < 0) return false
    at += part.length
  }
  return name.length - last.length >= at && name.endsWith(last)
}

const matchesAny = (patterns: ReadonlyArray<string>, name: string): boolean => patterns.some((pattern) => matches(pattern, name))

/** A name that begins with `__` is usually a broker's own, so no wildcard chooses it. */
export const choosesTopic = ({ excludedTopics = [], topics }: MirrorOptions, name: string): boolean =>
  !isReservedTopic(name) &&
  (name.startsWith("__") ? topics.includes(name) : matchesAny(topics, name)) &&
  !matchesAny(excludedTopics, name)

export const choosesGroup = ({ groups = ["*"] }: MirrorOptions, groupId: string): boolean => matchesAny(groups, groupId)
