/**
 * The shape of a topic or exact filter has `+` for each level that looks like an id: `devices/17/commands` has `devices/+/commands`.
 * Without such a level, any level after the first may be a name: `users/alice/inbox` has `users/+/+`, and `alice` has `+`.
 * A first level that begins with `$` always stays, because no wildcard matches it [MQTT-4.7.2-1].
 *
 * Subscribers, owners and watchers must agree on shapes, so these rules are a part of the stream `filters/1`.
 */

/** Bounds the memory of a watched topic. */
const topicLengthMax = 256
/** A level of this length counts as an id even without a digit. */
const idLengthMin = 16
const [zero, nine, slash] = [0x30, 0x39, 0x2f]

/** These are filters with a wildcard, filters that routes give a meaning of their own, and those that have no level to replace. */
const withoutShape = /[+#]|^\$(?:(?:SYS|share|exclusive|key)\/|[^/]*$)/

const levelEnd = (topic: string, start: number): number => {
  const end = topic.indexOf("/", start)
  return end < 0 ? topic.length : end
}

const isId = (topic: string, start: number, end: number): boolean => {
  for (let at = start; at < end; at++) if (topic.charCodeAt(at) >= zero && topic.charCodeAt(at) <= nine) return true
  return end - start >= idLengthMin
}

const withoutNames = (topic: string): string => (topic.includes("/") ? topic.replaceAll(/\/[^/]*/g, "/+") : "+")

/** Returns undefined for a filter that all groups must know. */
export const shapeOf = (topic: string): string | undefined => {
  if (topic.length > topicLengthMax || withoutShape.test(topic)) return undefined
  let shape = ""
  let copiedUpTo = 0
  const firstStart = topic.startsWith("$") ? levelEnd(topic, 0) + 1 : 0
  for (let start = firstStart, end = 0; start <= topic.length; start = end + 1) {
    end = levelEnd(topic, start)
    if (!isId(topic, start, end)) continue
    shape += `${topic.slice(copiedUpTo, start)}+`
    copiedUpTo = end
  }
  return copiedUpTo === 0 ? withoutNames(topic) : shape + topic.slice(copiedUpTo)
}

/**
 * The spelling of a shape says how a routing key becomes one of its topics: `hosts/10.0.0.1/load` has `hosts/+.+.+.+/load`.
 * Returns undefined if the shape says that already, or if no routing key leads to the filter.
 */
export const spellingOf = (filter: string, shape: string): string | undefined => {
  if (!filter.includes(".") || filter.startsWith("$")) return undefined
  const levels = filter.split("/")
  const spelled = (level: string, at: number) => (level === "+" ? (levels[at] as string).split(".").fill("+").join(".") : level)
  const spelling = shape.split("/").map(spelled).join("/")
  return spelling === shape ? undefined : spelling
}

/** The same for all topics that differ only in their ids. It allocates nothing. */
export const shapeHashOf = (topic: string): number => {
  let hash = 0x811c9dc5
  for (let start = 0, end = 0; start <= topic.length; start = end + 1) {
    end = levelEnd(topic, start)
    if (!isId(topic, start, end)) for (let at = start; at < end; at++) hash = Math.imul(hash ^ topic.charCodeAt(at), 0x01000193)
    hash = Math.imul(hash ^ slash, 0x01000193)
  }
  return hash >>> 8
}

/** Names a shape of a tenant. No filter contains a null character. */
export const shapeKeyOf = (tenant: string, shape: string): string => `${tenant}\0${shape}`
