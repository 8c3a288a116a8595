/**
 * The shape of a topic or exact filter has `+` for each level that looks like an id: `devices/17/commands` has `devices/+/commands`.
 * Without such a level, any level after the first may be a name: `users/alice/inbox` has `users/+/+`, and `alice` has `+`.
 *
 * Subscribers, owners and watchers must agree on shapes, so these rules are a part of the stream `filters/1`.
 */

/** Bounds the memory of a watched topic. */
const topicLengthMax = 256
/** A level of this length counts as an id even without a digit. */
const idLengthMin = 16
const [zero, nine, slash] = [0x30, 0x39, 0x2f]

/** A routing key can reach a filter with a dot under several spellings, so every publisher must know such a filter. */
const withoutShape = /^\$|[.+#]/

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
  for (let start = 0, end = 0; start <= topic.length; start = end + 1) {
    end = levelEnd(topic, start)
    if (!isId(topic, start, end)) continue
    shape += `${topic.slice(copiedUpTo, start)}+`
    copiedUpTo = end
  }
  return copiedUpTo === 0 ? withoutNames(topic) : shape + topic.slice(copiedUpTo)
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
