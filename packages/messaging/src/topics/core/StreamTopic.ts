/**
 * Which MQTT topic a record of a bound topic is for: its key, where that matches the filter; else the key behind the filter's fixed part.
 */
import { matchesFilter, topicNameError } from "./TopicFilter.js"

/** Of an MQTT topic name [MQTT-4.7.3-3]; the levels are those that a client may use by default. */
const limits = { lengthMax: 65_535, levelsMax: 128 }

/** What stands before the first wildcard, without the slash behind it. */
export const fixedPartOf = (filter: string): string => {
  const wildcard = filter.search(/[+#]/)
  return wildcard < 0 ? filter : filter.slice(0, Math.max(0, filter.lastIndexOf("/", wildcard)))
}

/**
 * The topic of a record whose key is that text; undefined: a record without a key, or with one that no topic can have (bytes that are no
 * text, a wildcard). It is for the fixed part alone, or for the name of the stored topic where the filter has no fixed part.
 */
export const streamTopicOf = (filter: string, storedTopic: string, key: string | undefined): string => {
  const isName = key !== undefined && topicNameError(key, limits) === undefined
  if (isName && matchesFilter(filter, key)) return key
  const fixed = fixedPartOf(filter)
  if (isName) {
    const topic = fixed === "" ? key : `${fixed}/${key}`
    // What only the broker may say is not said by a key.
    if (!topic.startsWith("$") && topicNameError(topic, limits) === undefined) return topic
  }
  return fixed === "" ? storedTopic : fixed
}
