/**
 * Routing keys of the exchange that all protocols share, as topics and back: `a.b` is `a/b`, `*` is `+`. Routing and rights both go by it.
 */
export const sharedExchange = "amq.topic"

export const topicOfKey = (routingKey: string): string => routingKey.replaceAll(".", "/")
export const keyOfTopic = (topic: string): string => topic.replaceAll("/", ".")

/** The key of a binding to `amq.topic` that is for the same topics. */
export const patternOfFilter = (filter: string): string =>
  filter
    .split("/")
    .map((level) => (level === "+" ? "*" : level))
    .join(".")

/** The widest filter that holds all that a binding's key does: a `#` that is not the last word stands for all behind it. */
export const filterOfKey = (pattern: string): string => {
  const words = pattern.split(".").map((word) => (word === "*" ? "+" : word))
  const hash = words.indexOf("#")
  return (hash < 0 ? words : words.slice(0, hash + 1)).join("/")
}
