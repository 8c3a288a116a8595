/**
 * A message with a routing key is published under several topics if its subscribers spell the key in several ways (`topicsOfKey`). Each copy
 * names the topics of the copies before it, so that a filter which matches several, such as `#`, gets only the first.
 */
import { matchesFilter } from "../topics/core/TopicFilter.js"
import type { Message } from "./Message.js"

export interface TopicReader {
  /** Returns false if the rights deny the topic, or are not known now. Without this member, every topic of its filters is allowed. */
  mayRead?(topic: string): boolean
}

/** Whether an earlier copy of the message has matched the filter. */
export const wasReached = ({ earlierTopics }: Message, filter: string): boolean =>
  earlierTopics !== undefined && matchesAny(filter, earlierTopics)

const matchesAny = (filter: string, topics: ReadonlyArray<string>): boolean =>
  topics.some((topic) => matchesFilter(filter, topic))

/** Returns the shared subscriptions or bindings that no earlier copy of the message has matched. */
export const unreached = <T extends { readonly filter: string }>(
  message: Message,
  receivers: ReadonlyArray<T>
): ReadonlyArray<T> => receivers.filter(({ filter }) => !wasReached(message, filter))

/**
 * Whether earlier copies of the message have matched all these filters. A copy counts only if the reader may read its topic, because a filter
 * can be allowed in part.
 */
export const wereAllReached = (
  { earlierTopics = [] }: Message,
  filters: string | ReadonlyArray<string>,
  reader: TopicReader
): boolean => {
  const isReached = (filter: string): boolean =>
    earlierTopics.some((topic) => matchesFilter(filter, topic) && reader.mayRead?.(topic) !== false)
  return typeof filters === "string" ? isReached(filters) : filters.length > 0 && filters.every(isReached)
}
