/**
 * The offsets at which a group starts in the partitions for which it has no position.
 */
import type { Cluster } from "kafkajs"
import { Refused } from "../ClientError.js"
import type { StartPosition } from "../Topic.js"

const [earliest, latest] = [-2, -1]

/** By partition. A partition that is absent starts at its first record. */
export const startOffsets = async (
  cluster: Cluster,
  topic: string,
  from: Exclude<StartPosition, "earliest">
): Promise<ReadonlyMap<number, number>> => {
  await cluster.refreshMetadata()
  const partitions = cluster.findTopicPartitionMetadata(topic).map(({ partitionId }) => ({ partition: partitionId }))
  const offsetsAt = async (fromTimestamp: number) => {
    const found = await cluster.fetchTopicsOffset([{ topic, partitions, fromTimestamp }])
    return new Map(found.flatMap((one) => one.partitions).map(({ offset, partition }) => [partition, Number(offset)]))
  }
  const ends = await offsetsAt(latest)
  if (from === "latest") return ends
  if ("time" in from) {
    if (Number.isNaN(from.time.getTime())) throw new Refused({ message: "the start time is not a valid date" })
    // Negative timestamps have special meanings in Kafka.
    const found = await offsetsAt(Math.max(0, from.time.getTime()))
    return new Map([...ends, ...[...found].filter(([, offset]) => offset >= 0)])
  }
  const firsts = await offsetsAt(earliest)
  return new Map(
    Array.from(ends, ([partition, end]) => {
      const wanted = typeof from.offset === "number" ? from.offset : (from.offset[partition] ?? 0)
      if (!Number.isSafeInteger(wanted) || wanted < 0) throw new Refused({ message: `${wanted} is not an offset` })
      return [partition, Math.max(firsts.get(partition) ?? 0, Math.min(wanted, end))]
    })
  )
}
