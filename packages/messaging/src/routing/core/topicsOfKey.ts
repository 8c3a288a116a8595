/**
 * Chooses the MQTT topics of a message that has a routing key. The key `spBv1.0.mill` stands for `spBv1/0/mill` and for `spBv1.0/mill`.
 *
 * RabbitMQ gives such a message to the subscribers of both, always under the first name. A subscriber must get a topic that matches its filter
 * [MQTT-3.3.2-3], so the name is taken from the filters. The name with slashes is also published if any filter matches it, because a subscriber may be
 * allowed only that one.
 */
import type { KeyFilters } from "../../topics/core/KeyFilterTree.js"
import { matchesFilter } from "../../topics/core/TopicFilter.js"

/** Topics with a dot that other shard groups have announced only by their shape. */
export interface CoveredTopics {
  /** Their owners have said that they are exact filters. */
  readonly confirmed: ReadonlyArray<string>
  /** These may be exact filters, but their owners have not said so. */
  readonly guessed: ReadonlyArray<string>
}

/** Bounds the copies that subscribers can cause of one message. */
const topicsMax = 64

/** Joins the words as the filter's levels do. */
export const spelledAs = (filter: string, words: ReadonlyArray<string>): string => {
  let at = 0
  const levelsOf = (level: string): ReadonlyArray<string> =>
    level === "#" ? words.slice(at) : [words.slice(at, (at += level.split(".").length)).join(".")]
  return filter.split("/").flatMap(levelsOf).join("/")
}

const topicsOfFilters = (
  plainTopic: string,
  dotted: ReadonlySet<string>,
  trees: ReadonlyArray<KeyFilters>,
  mayPublish: (topic: string) => boolean
): ReadonlyArray<string> | undefined => {
  if (dotted.size === 0) return undefined
  const words = plainTopic.split("/")
  const topics: Array<string> = []
  const isReached = (filter: string): boolean => topics.some((topic) => matchesFilter(filter, topic))
  // A topic with more dots also suits the wider filters that have only its first dots.
  const spelled = [...dotted].map((filter) => ({ filter, dots: filter.split(".").length }))
  for (const { filter } of spelled.sort((left, right) => right.dots - left.dots)) {
    if (isReached(filter)) continue
    const topic = spelledAs(filter, words)
    if (mayPublish(topic) && topics.push(topic) === topicsMax) break
  }
  if (topics.length === 0) return undefined
  const plainFilters = trees.flatMap((tree) => tree.filtersOf(plainTopic))
  if (plainFilters.length === 0) return topics
  return plainFilters.every(isReached) ? [...topics, plainTopic] : [plainTopic, ...topics]
}

/** `plainTopic` is the key with a slash for each dot. Returns undefined if that is the only topic. */
export const topicsOfKey = (
  plainTopic: string,
  trees: ReadonlyArray<KeyFilters>,
  mayPublish: (topic: string) => boolean,
  { confirmed, guessed }: CoveredTopics = { confirmed: [], guessed: [] }
): ReadonlyArray<string> | undefined => {
  const dotted = new Set([...trees.flatMap((tree) => tree.dottedFiltersOf(plainTopic)), ...confirmed])
  const topics = topicsOfFilters(plainTopic, dotted, trees, mayPublish)
  // A guess comes last, so that it does not change the topic that a wider filter gets.
  const more = guessed.filter(mayPublish).slice(0, Math.max(0, topicsMax - (topics?.length ?? 0)))
  return more.length === 0 ? topics : [...new Set([...(topics ?? [plainTopic]), ...more])]
}
