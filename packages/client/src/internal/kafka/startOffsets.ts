/**
 * The offsets at which a group starts in the partitions for which it has no position.
 */
import type { Admin } from "kafkajs"
import { Refused } from "../../ClientError.js"
import type { StartPosition } from "../../Topic.js"

/** By partition. A partition that is absent starts at its first record. */
export const startOffsets = async (
  admin: Admin,
  topic: string,
  from: Exclude<StartPosition, "earliest">
): Promise<ReadonlyMap<number, number>> => {
  if (from !== "latest" && "time" in from) {
    if (Number.isNaN(from.time.getTime())) throw new Refused({ message: "the start time is not a valid date" })
    // Negative timestamps have special meanings in Kafka.
    const found = await admin.fetchTopicOffsetsByTimestamp(topic, Math.max(0, from.time.getTime()))
    return new Map(found.map(({ offset, partition }) => [partition, Number(offset)]))
  }
  const ranges = await admin.fetchTopicOffsets(topic)
  return new Map(
    ranges.map(({ high, low, partition }) => {
      if (from === "latest") return [partition, Number(high)]
      const wanted = typeof from.offset === "number" ? from.offset : (from.offset[partition] ?? 0)
      if (!Number.isSafeInteger(wanted) || wanted < 0) throw new Refused({ message: `${wanted} is not an offset` })
      return [partition, Math.max(Number(low), Math.min(wanted, Number(high)))]
    })
  )
}
