/**
 * Every API that is answered: one line each, in the order of the alphabet, with the consistency of its answer.
 */
import type { Api } from "./requests/Api.js"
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
import { alterReplicaLogDirs } from "./apis/alterReplicaLogDirs.js"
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
import {
  atCoordinator,
  atPartition,
  atTransactionCoordinator,
  type DeclaredApi,
  withoutGroupState
} from "./requests/consistency.js"

const all = [
  atTransactionCoordinator(addOffsetsToTxn),
  atTransactionCoordinator(addPartitionsToTxn),
  withoutGroupState(alterClientQuotas),
  withoutGroupState(alterConfigs),
  withoutGroupState(alterPartitionReassignments),
  withoutGroupState(alterReplicaLogDirs),
  atCoordinator("confirmed", alterShareGroupOffsets),
  withoutGroupState(alterUserScramCredentials),
  withoutGroupState(apiVersions),
  atCoordinator("confirmed", consumerGroupDescribe),
  atCoordinator("leased", consumerGroupHeartbeat),
  withoutGroupState(createAcls),
  withoutGroupState(createPartitions),
  withoutGroupState(createTopics),
  withoutGroupState(deleteAcls),
  atCoordinator("confirmed", deleteGroups),
  atPartition("confirmed", deleteRecords),
  atCoordinator("confirmed", deleteShareGroupOffsets),
  withoutGroupState(deleteTopics),
  withoutGroupState(describeAcls),
  withoutGroupState(describeClientQuotas),
  withoutGroupState(describeCluster),
  withoutGroupState(describeConfigs),
  atCoordinator("confirmed", describeGroups),
  atPartition("outdated", describeLogDirs),
  atPartition("confirmed", describeProducers),
  withoutGroupState(describeQuorum),
  atCoordinator("confirmed", describeShareGroupOffsets),
  withoutGroupState(describeTopicPartitions),
  atCoordinator("confirmed", describeTransactions),
  withoutGroupState(describeUserScramCredentials),
  withoutGroupState(electLeaders),
  atTransactionCoordinator(endTxn),
  atPartition("outdated", fetch),
  withoutGroupState(findCoordinator),
  withoutGroupState(getTelemetrySubscriptions),
  atCoordinator("leased", heartbeat),
  withoutGroupState(incrementalAlterConfigs),
  atTransactionCoordinator(initProducerId),
  atCoordinator("confirmed", joinGroup),
  atCoordinator("leased", leaveGroup),
  withoutGroupState(listConfigResources),
  atCoordinator("outdated", listGroups),
  atPartition("confirmed", listOffsets),
  withoutGroupState(listPartitionReassignments),
  atCoordinator("outdated", listTransactions),
  withoutGroupState(metadata),
  atCoordinator("written", offsetCommit),
  atCoordinator("confirmed", offsetDelete),
  atCoordinator("confirmed", offsetFetch),
  atPartition("confirmed", offsetForLeaderEpoch),
  atPartition("written", produce),
  withoutGroupState(pushTelemetry),
  withoutGroupState(saslAuthenticate),
  withoutGroupState(saslHandshake),
  atPartition("leased", shareAcknowledge),
  atPartition("leased", shareFetch),
  atCoordinator("confirmed", shareGroupDescribe),
  atCoordinator("leased", shareGroupHeartbeat),
  atCoordinator("confirmed", syncGroup),
  atCoordinator("written", txnOffsetCommit),
  atPartition("confirmed", writeTxnMarkers)
]

/** The services that the handlers need together. */
export type ApiServices = (typeof all)[number] extends Api<infer R> ? R : never

export const apis: ReadonlyArray<DeclaredApi<ApiServices>> = all
