/**
 * How topic filters relate: what a filter matches, whether one covers another, whether two can match the same topic.
 *
 * Filters and topics are lists of levels. `+` stands for one level, `#` for the level above and any number below, and
 * neither, at the front, for a first level that begins with `$` [MQTT-4.7.2-1]. Filters are taken to be well formed. The empty
 * topic, which nobody can publish to, counts as a topic of one empty level: relations that differ only there stay on the safe side.
 */
export type Levels = ReadonlyArray<string>

/** The same as `text.split("/")`, which takes several times as long for a topic because it calls into V8's runtime. */
export const levelsOf = (text: string): Levels => {
  let count = 1
  for (let at = text.indexOf("/"); at !== -1; at = text.indexOf("/", at + 1)) count++
  const levels = new Array<string>(count)
  for (let depth = 0, start = 0; depth < count; depth++) {
    const end = depth === count - 1 ? text.length : text.indexOf("/", start)
    levels[depth] = text.slice(start, end)
    start = end + 1
  }
  return levels
}

/** Matches every topic, also those that begin with `$`: no text says that. */
export const everyTopic: Levels = ["#"]

const isWildcard = (level: string): boolean => level === "+" || level === "#"

/** True where the wildcard at the front of `filter` may not stand for the first level of `other`. */
const shutOut = (filter: Levels, other: Levels): boolean =>
  filter !== everyTopic && isWildcard(filter[0] as string) && (other[0] as string).charCodeAt(0) === 0x24

/**
 * A short hash of each of the first levels of a filter or topic. Comparing two of them takes a few instructions, and rules out most pairs
 * that have no topic in common. `mask` has the bits of the levels that are no wildcards.
 */
export interface Fingerprint {
  readonly bits: number
  readonly mask: number
}

/** Together they fill a small integer of V8. */
const [hashedLevelsMax, bitsPerLevel] = [5, 6]

export const fingerprintOf = (levels: Levels): Fingerprint => {
  let bits = 0
  let mask = 0
  for (let depth = 0; depth < Math.min(levels.length, hashedLevelsMax) && levels[depth] !== "#"; depth++) {
    const level = levels[depth] as string
    if (level === "+") continue
    let hash = 0
    for (let at = 0; at < level.length; at++) hash = Math.imul(hash ^ level.charCodeAt(at), 0x9e3779b1)
    bits |= (hash >>> (32 - bitsPerLevel)) << (depth * bitsPerLevel)
    mask |= ((1 << bitsPerLevel) - 1) << (depth * bitsPerLevel)
  }
  return { bits, mask }
}

/** True only if the two differ in a level that is a wildcard in neither. Then they neither match, cover nor intersect. */
export const areDisjoint = (a: Fingerprint, b: Fingerprint): boolean => ((a.bits ^ b.bits) & a.mask & b.mask) !== 0

/** Whether the filter matches the topic. */
export const matchesLevels = (filter: Levels, topic: Levels): boolean => {
  if (shutOut(filter, topic)) return false
  for (let i = 0; i < filter.length; i++) {
    const level = filter[i] as string
    if (level === "#") return true
    if (i >= topic.length) return false
    if (level !== "+" && level !== topic[i]) return false
  }
  return filter.length === topic.length
}

/** Whether `cover` matches every topic that `filter` matches. */
export const coversLevels = (cover: Levels, filter: Levels): boolean => {
  if (shutOut(cover, filter)) return false
  for (let i = 0; i < cover.length; i++) {
    const level = cover[i] as string
    if (level === "#") return true
    if (i >= filter.length) return false
    const other = filter[i] as string
    // Every topic has a first level, so that `+/#` is `#` by another name; further down `#` also matches the level above.
    if (other === "#") return i === 0 && cover.length === 2 && level === "+" && cover[1] === "#"
    if (level !== "+" && level !== other) return false
  }
  return cover.length === filter.length
}

/** Whether some topic is matched by both. */
export const intersectsLevels = (a: Levels, b: Levels): boolean => {
  if (shutOut(a, b) || shutOut(b, a)) return false
  for (let i = 0; i < a.length || i < b.length; i++) {
    const left = a[i]
    const right = b[i]
    if (left === "#" || right === "#") return true
    if (left === undefined || right === undefined) return false
    if (left !== "+" && right !== "+" && left !== right) return false
  }
  return true
}

/** Whether every topic that the filter matches begins with the text. `a/#` also matches `a`. */
export const prefixCovers = (prefix: string, filter: string): boolean => filter.replace(/\/#$/, "").startsWith(prefix)

/** Whether a topic that the filter matches may begin with the text. Only the filter's part before its first wildcard is looked at. */
export const prefixIntersects = (prefix: string, filter: string): boolean => {
  const wildcardAt = filter.search(/[+#]/)
  if (wildcardAt === 0) return !prefix.startsWith("$")
  return filter.startsWith(prefix) || (wildcardAt > 0 && prefix.startsWith(filter.slice(0, wildcardAt)))
}

/** `matchesLevels` of texts. */
export const matches = (filter: string, topic: string): boolean => matchesLevels(levelsOf(filter), levelsOf(topic))

/** `coversLevels` of texts. */
export const covers = (cover: string, filter: string): boolean => coversLevels(levelsOf(cover), levelsOf(filter))

/** `intersectsLevels` of texts. */
export const intersects = (a: string, b: string): boolean => intersectsLevels(levelsOf(a), levelsOf(b))
