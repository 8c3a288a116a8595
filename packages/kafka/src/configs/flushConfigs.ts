/**
 * Kafka's bounds on what may be unsynced. They are met by the topic's durability, which they raise where it is too weak.
 */
import type { TopicDurability, TopicSetting } from "@effectmq/schemas/metadata/Topic"
import { longMax } from "./ConfigDefinition.js"

export const flushMessagesName = "flush.messages"
export const flushMsName = "flush.ms"

/** Durability `interval` syncs within this time, however `storage.wal.syncIntervalMs` is set. */
const intervalMsMax = 60_000

/** The weakest durability, from `durability` on, that keeps what a setting asks for. */
export const durabilityFor = (durability: TopicDurability, { key, value }: TopicSetting): TopicDurability => {
  if (durability === "fsync" || value === longMax) return durability
  if (key === flushMsName) return Number(value) < intervalMsMax ? "fsync" : "interval"
  return key === flushMessagesName ? "fsync" : durability
}
