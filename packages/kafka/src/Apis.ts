/**
 * Every API that is answered: one line each, in the order of the alphabet.
 */
import type { Api } from "./Api.js"
import { addOffsetsToTxn } from "./apis/AddOffsetsToTxn.js"
import { addPartitionsToTxn } from "./apis/AddPartitionsToTxn.js"
import { alterClientQuotas } from "./apis/AlterClientQuotas.js"
import { alterConfigs } from "./apis/AlterConfigs.js"
import { alterPartitionReassignments } from "./apis/AlterPartitionReassignments.js"
import { alterShareGroupOffsets } from "./apis/AlterShareGroupOffsets.js"
import { alterUserScramCredentials } from "./apis/AlterUserScramCredentials.js"
import { apiVersions } from "./apis/ApiVersions.js"
import { consumerGroupDescribe } from "./apis/ConsumerGroupDescribe.js"
import { consumerGroupHeartbeat } from "./apis/ConsumerGroupHeartbeat.js"
import { createAcls } from "./apis/CreateAcls.js"
import { createPartitions } from "./apis/CreatePartitions.js"
import { createTopics } from "./apis/CreateTopics.js"
import { deleteAcls } from "./apis/DeleteAcls.js"
import { deleteGroups } from "./apis/DeleteGroups.js"
import { deleteRecords } from "./apis/DeleteRecords.js"
import { deleteShareGroupOffsets } from "./apis/DeleteShareGroupOffsets.js"
import { deleteTopics } from "./apis/DeleteTopics.js"
import { describeAcls } from "./apis/DescribeAcls.js"
import { describeClientQuotas } from "./apis/DescribeClientQuotas.js"
import { describeCluster } from "./apis/DescribeCluster.js"
import { describeConfigs } from "./apis/DescribeConfigs.js"
import { describeGroups } from "./apis/DescribeGroups.js"
import { alterReplicaLogDirs } from "./internal/alterReplicaLogDirs.js"
import { describeLogDirs } from "./apis/DescribeLogDirs.js"
import { describeProducers } from "./apis/DescribeProducers.js"
import { describeQuorum } from "./apis/DescribeQuorum.js"
import { describeShareGroupOffsets } from "./apis/DescribeShareGroupOffsets.js"
import { describeTopicPartitions } from "./apis/DescribeTopicPartitions.js"
import { describeTransactions } from "./apis/DescribeTransactions.js"
import { describeUserScramCredentials } from "./apis/DescribeUserScramCredentials.js"
import { electLeaders } from "./apis/ElectLeaders.js"
import { endTxn } from "./apis/EndTxn.js"
import { fetch } from "./apis/Fetch.js"
import { findCoordinator } from "./apis/FindCoordinator.js"
import { getTelemetrySubscriptions } from "./apis/GetTelemetrySubscriptions.js"
import { heartbeat } from "./apis/Heartbeat.js"
import { incrementalAlterConfigs } from "./apis/IncrementalAlterConfigs.js"
import { initProducerId } from "./apis/InitProducerId.js"
import { joinGroup } from "./apis/JoinGroup.js"
import { leaveGroup } from "./apis/LeaveGroup.js"
import { listConfigResources } from "./apis/ListConfigResources.js"
import { listGroups } from "./apis/ListGroups.js"
import { listOffsets } from "./apis/ListOffsets.js"
import { listPartitionReassignments } from "./apis/ListPartitionReassignments.js"
import { listTransactions } from "./apis/ListTransactions.js"
import { metadata } from "./apis/Metadata.js"
import { offsetCommit } from "./apis/OffsetCommit.js"
import { offsetDelete } from "./apis/OffsetDelete.js"
import { offsetFetch } from "./apis/OffsetFetch.js"
import { offsetForLeaderEpoch } from "./apis/OffsetForLeaderEpoch.js"
import { produce } from "./apis/Produce.js"
import { pushTelemetry } from "./apis/PushTelemetry.js"
import { saslAuthenticate } from "./apis/SaslAuthenticate.js"
import { saslHandshake } from "./apis/SaslHandshake.js"
import { shareAcknowledge } from "./apis/ShareAcknowledge.js"
import { shareFetch } from "./apis/ShareFetch.js"
import { shareGroupDescribe } from "./apis/ShareGroupDescribe.js"
import { shareGroupHeartbeat } from "./apis/ShareGroupHeartbeat.js"
import { syncGroup } from "./apis/SyncGroup.js"
import { txnOffsetCommit } from "./apis/TxnOffsetCommit.js"
import { writeTxnMarkers } from "./apis/WriteTxnMarkers.js"

const all = [
  addOffsetsToTxn,
  addPartitionsToTxn,
  alterClientQuotas,
  alterConfigs,
  alterPartitionReassignments,
  alterReplicaLogDirs,
  alterShareGroupOffsets,
  alterUserScramCredentials,
  apiVersions,
  consumerGroupDescribe,
  consumerGroupHeartbeat,
  createAcls,
  createPartitions,
  createTopics,
  deleteAcls,
  deleteGroups,
  deleteRecords,
  deleteShareGroupOffsets,
  deleteTopics,
  describeAcls,
  describeClientQuotas,
  describeCluster,
  describeConfigs,
  describeGroups,
  describeLogDirs,
  describeProducers,
  describeQuorum,
  describeShareGroupOffsets,
  describeTopicPartitions,
  describeTransactions,
  describeUserScramCredentials,
  electLeaders,
  endTxn,
  fetch,
  findCoordinator,
  getTelemetrySubscriptions,
  heartbeat,
  incrementalAlterConfigs,
  initProducerId,
  joinGroup,
  leaveGroup,
  listConfigResources,
  listGroups,
  listOffsets,
  listPartitionReassignments,
  listTransactions,
  metadata,
  offsetCommit,
  offsetDelete,
  offsetFetch,
  offsetForLeaderEpoch,
  produce,
  pushTelemetry,
  saslAuthenticate,
  saslHandshake,
  shareAcknowledge,
  shareFetch,
  shareGroupDescribe,
  shareGroupHeartbeat,
  syncGroup,
  txnOffsetCommit,
  writeTxnMarkers
]

/** The services that the handlers need together. */
export type ApiServices = (typeof all)[number] extends Api<infer R> ? R : never

export const apis: ReadonlyArray<Api<ApiServices>> = all
