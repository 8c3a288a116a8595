/**
 * A message with a routing key is published under several topics if its subscribers spell the key in several ways (`topicsOfKey`). Each copy
 * names the topics of the copies before it, so that a filter which matches several, such as `#`, gets only the first.
 */
import { matchesFilter } from "../topics/core/TopicFilter.js"
import type { Message } from "./Message.js"

/** Whether an earlier copy of the message has matched the filter. */
export const wasReached = ({ earlierTopics }: Message, filter: string): boolean =>
  earlierTopics !== undefined && matchesAny(filter, earlierTopics)

const matchesAny = (filter: string, topics: ReadonlyArray<string>): boolean =>
  topics.some((topic) => matchesFilter(filter, topic))

/** Those of the shared subscriptions or bindings that no earlier copy of the message has matched. */
export const unreached = <T extends { readonly filter: string }>(
  message: Message,
  receivers: ReadonlyArray<T>
): ReadonlyArray<T> => receivers.filter(({ filter }) => !wasReached(message, filter))

/** Whether earlier copies of the message have matched all these filters. */
export const wereAllReached = (message: Message, filters: string | ReadonlyArray<string>): boolean =>
  [filters].flat().every((filter) => wasReached(message, filter))
