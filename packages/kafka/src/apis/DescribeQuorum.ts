/**
 * DescribeQuorum: the Raft group that holds the metadata, as `effectmq cluster status` shows it.
 */
import { ClusterControl } from "@effectmq/metadata/ClusterControl"
import type { ClusterNode, ClusterStatus } from "@effectmq/schemas/admin/Cluster"
import { defaultTenant } from "@effectmq/schemas/Ids"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { api, type Handler } from "../requests/Api.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, int64, nullable, optional, since, string, uint16, uuid } from "../codec/Field.js"
import { Administration, failed, type Outcome, succeeded } from "../admin/Administration.js"
import { logged } from "../requests/logged.js"

const replicas = array({
  replicaId: int32,
  replicaDirectoryId: since(2, optional(uuid)),
  logEndOffset: int64,
  lastFetchTimestamp: since(1, int64),
  lastCaughtUpTimestamp: since(1, int64)
})

const table = new ApiTable({
  key: 55,
  name: "DescribeQuorum",
  versions: [0, 2],
  flexibleSince: 0,
  request: { topics: array({ topicName: string, partitions: array({ partitionIndex: int32 }) }) },
  response: {
    errorCode: int16,
    errorMessage: since(2, nullable(string)),
    topics: array({
      topicName: string,
      partitions: array({
        partitionIndex: int32,
        errorCode: int16,
        errorMessage: since(2, nullable(string)),
        leaderId: int32,
        leaderEpoch: int32,
        highWatermark: int64,
        currentVoters: replicas,
        observers: replicas
      })
    }),
    nodes: since(2, array({ nodeId: int32, listeners: array({ name: string, host: string, port: uint16 }) }))
  }
})

const topicName = "__cluster_metadata"

const notOfCluster = failed(
  ErrorCode.clusterAuthorizationFailed,
  `only superusers and administrators of the tenant ${defaultTenant} may do this`
)

const votes = ({ part }: ClusterNode) => part === "voter" || part === "outgoing"

/** undefined while no leader answers. A node that did not answer has -1 for its offset and times. */
const answerOf = ({ leaderId, nodes, term }: ClusterStatus, nowMs: number): ResponseOf<typeof table> | undefined => {
  const leader = nodes.find(({ nodeId }) => nodeId === leaderId)?.report
  if (leader === undefined) return undefined
  const replicaOf = ({ nodeId, report }: ClusterNode) => ({
    replicaId: nodeId,
    // Nodes are asked one by one, so a follower may seem ahead.
    logEndOffset: report === undefined ? -1 : Math.min(report.lastIndex, leader.lastIndex) + 1,
    lastFetchTimestamp: report === undefined ? -1 : nowMs,
    lastCaughtUpTimestamp: report !== undefined && report.lastIndex >= leader.commitIndex ? nowMs : -1
  })
  const partition = {
    partitionIndex: 0,
    ...succeeded,
    leaderId,
    leaderEpoch: term,
    highWatermark: leader.commitIndex + 1,
    currentVoters: nodes.filter(votes).map(replicaOf),
    observers: nodes.filter((node) => !votes(node)).map(replicaOf)
  }
  const listenersOf = (address = "") => {
    const [, host, port] = /^\[?(.+?)\]?:(\d+)$/.exec(address) ?? []
    return host === undefined ? [] : [{ name: "CONTROLLER", host, port: Number(port) }]
  }
  return {
    ...succeeded,
    topics: [{ topicName, partitions: [partition] }],
    nodes: nodes.filter(votes).map(({ address, nodeId }) => ({ nodeId, listeners: listenersOf(address) }))
  }
}

export const describeQuorum = api(
  table,
  Effect.gen(function* () {
    const admin = yield* Administration
    const control = Option.getOrUndefined(yield* Effect.serviceOption(ClusterControl))
    const handler: Handler<typeof table> = ({ topics }, call) => {
      const refuse = (outcome: Outcome) => ({ ...logged(call, table, outcome), topics: [], nodes: [] })
      if (!admin.mayAdministerTenant(call.client, "describe") || call.client.principal.tenant !== defaultTenant)
        return refuse(notOfCluster)
      if (control === undefined)
        return refuse(failed(ErrorCode.unsupportedVersion, "this server was composed without ClusterControl"))
      if (topics.length !== 1 || topics[0]?.topicName !== topicName) {
        return refuse(failed(ErrorCode.unknownTopicOrPartition, `the one quorum is that of ${topicName}`))
      }
      const noLeader = failed(ErrorCode.notLeaderOrFollower, "the metadata has no leader now")
      return Effect.map(control.status, (status) => answerOf(status, Date.now()) ?? refuse(noLeader))
    }
    return handler
  })
)
