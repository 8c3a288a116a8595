/**
 * Captures several nodes and processes, and the metadata, within one pause of their writes. See docs/architecture/storage.md#backups.
 *
 * Invariant: a backup has no problems only if no node has resumed its writes before the last node and the metadata were captured.
 */
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { ClusterControl } from "@effectmq/metadata/ClusterControl"
import { randomId } from "@effectmq/metadata/Controller"
import { groupsOf, isAlive } from "@effectmq/metadata/core/placement/Groups"
import { Metadata, msWithoutQuorum } from "@effectmq/metadata/Metadata"
import type { NodeCallFailed } from "@effectmq/network/nodes/rpc/NodeCallFailed"
import * as NodeRpcPeers from "@effectmq/network/nodes/rpc/NodeRpcPeers"
import { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { BackupRefused, BackupRpcs, backupChannel } from "@effectmq/schemas/rpc/BackupRpcs"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import { BackupParticipant, captureMsMax, pauseMsMax, unavailable } from "./BackupParticipant.js"
import { checkCapture } from "./checkCapture.js"

/** Together the attempts outlast a failover. */
const attemptsMax = 5
const retryMs = 2_000

type LocalCalls = BackupParticipant["Service"]["calls"]
type Reply<A> = Effect.Effect<A, BackupRefused | NodeCallFailed>
type Calls = {
  readonly [Name in keyof LocalCalls]: (
    ...payload: Parameters<LocalCalls[Name]>
  ) => Reply<Effect.Success<ReturnType<LocalCalls[Name]>>>
}

const concurrently = { concurrency: "unbounded" } as const

/** The links to the other nodes end with the scope. */
const connect = (ownNodeId: number) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const local = (yield* BackupParticipant).calls
    const { transport } = yield* ClusterContext
    const connecting = NodeRpcPeers.peers(BackupRpcs, backupChannel, { callTimeoutMs: captureMsMax })
    const peers = transport && (yield* Effect.provideService(connecting, NodeTransport, transport))
    const call = <A>(nodeId: number, send: (calls: Calls) => Reply<A>): Effect.Effect<A, BackupRefused> => {
      const address = metadata.image().nodesById.get(String(nodeId))?.rpcAddress
      const calls = nodeId === ownNodeId ? local : address === undefined ? undefined : peers?.at({ nodeId, address })
      if (calls === undefined) return Effect.fail(unavailable(`node ${nodeId} is not in the cluster of node ${ownNodeId}`))
      return Effect.mapError(send(calls), (error) =>
        BackupRefused.make({
          status: error._tag === "BackupRefused" ? error.status : 503,
          message: `node ${nodeId} cannot be backed up: ${error.message}`
        })
      )
    }
    return {
      /** Fails unless every node succeeds. */
      callAll: <A>(nodeIds: ReadonlyArray<number>, send: (calls: Calls) => Reply<A>) =>
        Effect.forEach(nodeIds, (nodeId) => call(nodeId, send), concurrently),
      /** Returns the replies that arrive in time, by node id. */
      poll: <A>(nodeIds: ReadonlyArray<number>, send: (calls: Calls) => Reply<A>) => {
        const ask = (nodeId: number) =>
          call(nodeId, send).pipe(
            Effect.interruptible,
            Effect.timeout(pauseMsMax),
            Effect.map((reply) => [nodeId, reply] as const),
            Effect.exit
          )
        return Effect.map(
          Effect.forEach(nodeIds, ask, concurrently),
          (exits) => new Map(exits.filter(Exit.isSuccess).map(({ value }) => value))
        )
      }
    }
  })

const attemptCapture = (
  { callAll, poll }: Effect.Success<ReturnType<typeof connect>>,
  backupId: string,
  namedIds: ReadonlyArray<number>
) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const control = yield* ClusterControl
    const pauseId = randomId()
    const prepare = (calls: Calls) => calls.PrepareBackup({ backupId })
    const resume = (calls: Calls) => calls.ResumeWrites({ pauseId })

    const processIds = (yield* callAll(namedIds, prepare)).flat()
    yield* callAll(processIds, prepare)
    const nodeIds = [...namedIds, ...processIds]
    const before = metadata.image()
    const otherPrimaries = groupsOf(before)
      .filter(({ replicas }) => replicas.some((nodeId) => nodeIds.includes(nodeId)))
      .flatMap(({ primary }) => (isAlive(before, primary) && !nodeIds.includes(primary) ? [primary] : []))
    // This call changes nothing. It opens the links, so that clients do not wait for a handshake or for a node that hangs.
    const pausingIds = [...nodeIds, ...(yield* poll([...new Set(otherPrimaries)], resume)).keys()]

    return yield* Effect.gen(function* () {
      const pausedByNode = yield* poll(pausingIds, (calls) => calls.PauseCommits({ pauseId, nodeIds }))
      yield* callAll(nodeIds, (calls) => calls.CaptureBackup({ backupId, pauseId }))
      const isSynced = !metadata.isStale() && (yield* Effect.isSuccess(Effect.timeout(metadata.sync, pauseMsMax)))
      const after = metadata.image()
      // An election does not count as the loss of the quorum, so that the capture is repeated after it.
      const hasQuorum = msWithoutQuorum(metadata) === undefined
      const capture = { nodeIds, before, after, hasQuorum }
      // A restore must not prefer replicas that may be outdated to the backups of their primaries.
      const soFar = checkCapture({ ...capture, paused: [...pausedByNode.values()].flat() })
      const preferredIds = soFar.problems.length === 0 && !soFar.isUnconfirmed ? nodeIds : []
      const snapshot = control.exportForBackup(preferredIds)
      const wasPausedByNode = yield* poll(pausingIds, resume)

      const stayedPaused = (nodeId: number) => pausedByNode.has(nodeId) && wasPausedByNode.get(nodeId) === true
      const paused = [...pausedByNode].flatMap(([nodeId, groups]) => (stayedPaused(nodeId) ? groups : []))
      const findings = checkCapture({ ...capture, paused })
      const isInTime = nodeIds.every(stayedPaused) && (isSynced || !hasQuorum)
      const late = `the data could not be captured within ${pauseMsMax / 1000} s, so messages that moved at that time may be missing`
      return { nodeIds, snapshot, findings: isInTime ? findings : { ...findings, problems: [late] } }
    }).pipe(Effect.onError(() => poll(pausingIds, resume)))
  })

/** Each of the nodes must receive an HTTP request with this `backupId`. Returns the export of the metadata that belongs to the capture. */
export const coordinateBackup = (ownNodeId: number, backupId: string, namedIds: ReadonlyArray<number>) =>
  Effect.gen(function* () {
    const cluster = yield* connect(ownNodeId)
    for (let attempt = 1; ; attempt++) {
      const { findings, nodeIds, snapshot } = yield* attemptCapture(cluster, backupId, namedIds)
      if (findings.problems.length === 0 || attempt === attemptsMax) {
        yield* cluster.callAll(nodeIds, (calls) => calls.SendBackup({ backupId, findings }))
        return snapshot
      }
      yield* Effect.annotateLogs(Effect.logWarning("a backup is captured again"), { problem: findings.problems[0] })
      yield* Effect.sleep(retryMs)
    }
  }).pipe(Effect.scoped)
