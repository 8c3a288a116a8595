/**
 * Asks the leader of a source's partition where a leader epoch ends.
 */
import { table } from "../../apis/OffsetForLeaderEpoch.js"
import { ErrorCode } from "../../codec/ErrorCode.js"
import type { PartitionName } from "./SourceCluster.js"
import type { BrokerConnection } from "../../client/BrokerConnection.js"
import { sourceError } from "./SourceError.js"

const versions = [2, 4] as const

export interface EpochEnd {
  /** It is below the requested epoch if the source's log does not have that one [KIP-279]. */
  readonly leaderEpoch: number
  readonly endOffset: number
}

/** Returns undefined if the source does not offer the request to consumers, or does not know the answer. */
export const epochEndOf = async (
  connection: BrokerConnection,
  { partition, topic }: PartitionName,
  epochs: { readonly leaderEpoch: number; readonly currentLeaderEpoch: number }
): Promise<EpochEnd | undefined> => {
  if (!connection.supports(table, versions)) return undefined
  const request = { replicaId: -1, topics: [{ topic, partitions: [{ partition, ...epochs }] }] }
  const { topics } = await connection.call(table, versions, request)
  const { endOffset = -1, errorCode = ErrorCode.unknownTopicOrPartition, leaderEpoch = -1 } = topics[0]?.partitions[0] ?? {}
  // Before Kafka 2.3, this request needs the rights of a broker.
  if (errorCode === ErrorCode.clusterAuthorizationFailed) return undefined
  if (errorCode !== ErrorCode.none) throw sourceError(table.name, errorCode)
  return endOffset < 0 ? undefined : { leaderEpoch, endOffset }
}
