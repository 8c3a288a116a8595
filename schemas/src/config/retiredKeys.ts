/**
 * The keys that earlier releases had. An unknown key stops the start, but one of these is only ignored with a warning.
 */
const countsAllMemory = "limits always count all the memory of a message, so raise the limit if you need more room"

/** Each text says what holds now. */
export const retiredKeys: ReadonlyMap<string, string> = new Map([
  ["mqtt.countMemoryOverhead", countsAllMemory],
  ["limits.countMemoryOverhead", countsAllMemory],
  ["rocketmq.held.countMemoryOverhead", countsAllMemory],
  ["storage.memory.fairShares", "one tenant can fill at most seven eighths of the engine memory"],
  ["storage.sharedTails", "the latest records of many small partitions always share one file"],
  ["amqp.joinDataSections", "other protocols always get the joined bytes of an AMQP 1.0 body"],
  ["connectors.shovelsKeepOrder", "a shovel from a topic keeps the order unless it has --prefetch"],
  ["connectors.timestampsAsText", "times are written as ISO 8601 text unless they are wrapped in int()"]
])
