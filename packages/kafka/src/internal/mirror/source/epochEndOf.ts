/**
 * Asks the leader of a source's partition where a leader epoch ends.
 */
import { table } from "../../../apis/OffsetForLeaderEpoch.js"
import { ErrorCode } from "../../../codec/ErrorCode.js"
import type { PartitionName } from "./SourceCluster.js"
import { type SourceConnection, sourceError } from "./SourceConnection.js"

const versions = [2, 4] as const

/** Returns undefined if the source does not have the request, or does not know the answer. */
export const epochEndOf = async (
  connection: SourceConnection,
  { partition, topic }: PartitionName,
  epochs: { readonly leaderEpoch: number; readonly currentLeaderEpoch: number }
): Promise<number | undefined> => {
  if (!connection.supports(table, versions)) return undefined
  const request = { replicaId: -1, topics: [{ topic, partitions: [{ partition, ...epochs }] }] }
  const { topics } = await connection.call(table, versions, request)
  const { endOffset = -1, errorCode = ErrorCode.unknownTopicOrPartition } = topics[0]?.partitions[0] ?? {}
  if (errorCode !== ErrorCode.none) throw sourceError(table.name, errorCode)
  return endOffset < 0 ? undefined : endOffset
}
