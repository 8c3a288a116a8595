/**
 * Topic names and topic filters as MQTT defines them [MQTT5 4.7]; AMQP's topic exchange is translated to them.
 */

/** Limits on names and filters; the protocol's own bound is 65,535 bytes. */
export interface TopicLimits {
  readonly lengthMax: number
  readonly levelsMax: number
}

export type ParsedFilter =
  | { readonly kind: "plain"; readonly filter: string }
  | { readonly kind: "shared"; readonly filter: string; readonly group: string }
  | { readonly kind: "exclusive"; readonly filter: string }

const levelsOf = (text: string): number => {
  let levels = 1
  for (let at = text.indexOf("/"); at !== -1; at = text.indexOf("/", at + 1)) levels++
  return levels
}

/** True where a filter has a wildcard in it. */
export const hasWildcard = (filter: string): boolean => filter.indexOf("+") !== -1 || filter.indexOf("#") !== -1

/** Where a Mosquitto bridge says whether it is connected: below `$SYS/` the only topics that clients publish to. */
export const isBridgeState = (topic: string): boolean =>
  topic.startsWith("$SYS/broker/connection/") && topic.endsWith("/state") && topic.length > 29

/** Each node publishes its own figures under the same names below `$SYS/`. They stay on that node. */
export const isNodeFigure = (topic: string): boolean => topic.startsWith("$SYS/") && !isBridgeState(topic)

/** A shard group announces the filter of a binding key a second time behind this prefix, to attract the topics with a dot that match the key. */
export const keyPrefix = "$key/"

/** Why the text is no topic name that a client may publish to, or undefined where it is one [MQTT-3.3.2-2], [MQTT-4.7.3-1]. */
export const topicNameError = (topic: string, limits: TopicLimits): string | undefined => {
  if (topic.length === 0) return "a topic name must not be empty"
  if (topic.length > limits.lengthMax) return `a topic name has at most ${limits.lengthMax} characters`
  if (hasWildcard(topic)) return "a topic name must not contain wildcards"
  if (topic.indexOf("\u0000") !== -1) return "a topic name must not contain a null character"
  // A topic has at most one level more than it has characters, so a short one need not be counted.
  if (topic.length >= limits.levelsMax && levelsOf(topic) > limits.levelsMax)
    return `a topic name has at most ${limits.levelsMax} levels`
  return undefined
}

/** Why the text is no topic filter, or undefined where it is one [MQTT-4.7.1-1], [MQTT-4.7.1-2], [MQTT-4.7.3-1]. */
export const filterError = (filter: string, limits: TopicLimits): string | undefined => {
  if (filter.length === 0) return "a topic filter must not be empty"
  if (filter.length > limits.lengthMax) return `a topic filter has at most ${limits.lengthMax} characters`
  if (filter.indexOf("\u0000") !== -1) return "a topic filter must not contain a null character"
  let levels = 0
  for (let start = 0; start <= filter.length;) {
    let end = filter.indexOf("/", start)
    if (end === -1) end = filter.length
    levels++
    for (let at = start; at < end; at++) {
      const char = filter.charCodeAt(at)
      if (char === 0x2b && end - start !== 1) return "+ must be a whole level"
      if (char === 0x23 && (end - start !== 1 || end !== filter.length)) return "# must be the whole last level"
    }
    start = end + 1
  }
  if (levels > limits.levelsMax) return `a topic filter has at most ${limits.levelsMax} levels`
  return undefined
}

/**
 * Takes the prefixes `$share/<group>/` [MQTT5 4.8.2], `$queue/` (a shared subscription without a name for its group) and `$exclusive/` off
 * a filter; a string is the reason why it is refused.
 */
export const parseFilter = (text: string, limits: TopicLimits): ParsedFilter | string => {
  if (text.startsWith("$share/")) {
    const slash = text.indexOf("/", 7)
    const group = slash === -1 ? "" : text.slice(7, slash)
    // A share name is at least one character, without wildcards [MQTT-4.8.2-1], and a filter follows [MQTT-4.8.2-2].
    if (group.length === 0 || hasWildcard(group)) return "a shared subscription must be $share/<group>/<filter>"
    const filter = text.slice(slash + 1)
    return filterError(filter, limits) ?? { kind: "shared", filter, group }
  }
  if (text.startsWith("$queue/")) {
    const filter = text.slice(7)
    return filterError(filter, limits) ?? { kind: "shared", filter, group: "$queue" }
  }
  if (text.startsWith("$exclusive/")) {
    const filter = text.slice(11)
    if (hasWildcard(filter)) return "an exclusive subscription must not contain wildcards"
    return filterError(filter, limits) ?? { kind: "exclusive", filter }
  }
  return filterError(text, limits) ?? { kind: "plain", filter: text }
}

const levelEnd = (text: string, start: number): number => {
  let end = start
  while (end < text.length && text.charCodeAt(end) !== 0x2f) end++
  return end
}

/** Whether one filter matches a topic name. Wildcards do not match a leading `$` [MQTT-4.7.2-1]. */
export const matchesFilter = (filter: string, topic: string): boolean => {
  for (let start = 0, topicStart = 0; ;) {
    const end = levelEnd(filter, start)
    const only = end - start === 1 ? filter[start] : ""
    if ((only === "+" || only === "#") && start === 0 && topic.startsWith("$")) return false
    if (only === "#") return true
    if (topicStart > topic.length) return false
    const topicEnd = levelEnd(topic, topicStart)
    if (only !== "+") {
      if (topicEnd - topicStart !== end - start) return false
      for (let at = 0; at < end - start; at++)
        if (filter.charCodeAt(start + at) !== topic.charCodeAt(topicStart + at)) return false
    }
    if (end === filter.length) return topicEnd === topic.length
    start = end + 1
    topicStart = topicEnd + 1
  }
}

/** Whether every topic that `inner` matches is matched by `outer`. */
export const coversFilter = (outer: string, inner: string): boolean => {
  const [wide, narrow] = [outer.split("/"), inner.split("/")]
  if (inner.startsWith("$") && hasWildcard(wide[0])) return false
  for (const [at, level] of wide.entries()) {
    if (level === "#") return true
    if (at >= narrow.length || narrow[at] === "#" || (level !== "+" && level !== narrow[at])) return false
  }
  return wide.length === narrow.length
}
