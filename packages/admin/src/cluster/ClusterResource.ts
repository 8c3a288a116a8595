/**
 * `/cluster`: its nodes, who takes part, who leads, and snapshots of its metadata.
 */
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import * as GroupControl from "@effectmq/cluster/placement/GroupControl"
import * as NodeRemoval from "@effectmq/cluster/nodes/NodeRemoval"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { ClusterControl } from "@effectmq/metadata/ClusterControl"
import { holdingsOf } from "@effectmq/metadata/core/placement/Holdings"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { NodeRole } from "@effectmq/schemas/metadata/Node"
import { sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { Metadata, msWithoutQuorum } from "@effectmq/metadata/Metadata"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { audited, badRequest, done, ofMetadata, ok, pathPart } from "../http/AdminRequest.js"
import { lossText } from "@effectmq/schemas/admin/ShardGroups"
import { consentRefusal } from "../callers/checkConsent.js"
import { handle } from "../http/handle.js"

/** Changes of the cluster belong to no tenant. */
const auditedChange = (change: string, target: string | number) => audited("", change, String(target))

/** Old node records lack the role `journal`, so `isStoreless` decides whether a node has it. */
const rolesOf = ({ nodesById }: Image, nodeId: number) => {
  const node = nodesById.get(String(nodeId))
  return node && NodeRole.literals.filter((role) => (role === "journal" ? node.isStoreless !== true : node.roles.includes(role)))
}

const status = handle(coreRoutes, "GET /cluster", function* () {
  const asked = yield* (yield* ClusterControl).status
  const metadata = yield* Metadata
  const image = metadata.image()
  const staleMs = asked.stale ? metadata.staleMs() : msWithoutQuorum(metadata)
  const answer = staleMs === undefined ? asked : { ...asked, stale: true, staleMs }
  if (!sharesPartitions(image)) return ok(answer)
  const groups = GroupControl.statusOf(image)
  // For each node with groups that have no other replica, all partitions and queues are looked at.
  const pause = makePause("admin.cluster")
  const nodes = yield* Effect.forEach(answer.nodes, (node) =>
    Effect.tap(
      Effect.sync(() => ({
        ...node,
        drain: GroupControl.drainOf(image, node.nodeId),
        holds: holdingsOf(image, node.nodeId),
        roles: rolesOf(image, node.nodeId)
      })),
      pause
    )
  )
  return ok({ ...answer, groups: staleMs === undefined ? groups : GroupControl.withoutQuorum(groups, staleMs), nodes })
})

const addNode = handle(coreRoutes, "POST /cluster/nodes", function* (request) {
  const node = yield* request.body()
  const cluster = yield* ClusterControl
  yield* Effect.mapError(cluster.addNode(node), ofMetadata)
  yield* auditedChange("cluster-node-add", `${node.nodeId}@${node.address}`)
  return done
})

const namedNode = Effect.flatMap(pathPart("nodeId"), (part) =>
  /^\d{1,10}$/.test(part) ? Effect.succeed(Number(part)) : Effect.fail(badRequest(`invalid node id: ${part}`))
)

const groups = handle(coreRoutes, "GET /cluster/groups", function* () {
  const progress = (yield* ClusterContext).groups?.progress()
  const metadata = yield* Metadata
  const known = GroupControl.statusOf(metadata.image(), progress)
  const staleMs = msWithoutQuorum(metadata)
  return ok(staleMs === undefined ? known : GroupControl.withoutQuorum(known, staleMs))
})

const drain = handle(coreRoutes, "POST /cluster/drain", function* (request) {
  const { cancel = false, nodeId } = yield* request.body()
  const moves = yield* Effect.mapError(GroupControl.drain(nodeId, !cancel), ofMetadata)
  yield* auditedChange(cancel ? "cluster-drain-cancel" : "cluster-drain", nodeId)
  return ok(moves)
})

const balance = handle(coreRoutes, "POST /cluster/balance", function* (request) {
  const { dryRun = false } = yield* request.body()
  const moves = yield* Effect.mapError(GroupControl.balance(dryRun), ofMetadata)
  if (!dryRun) yield* auditedChange("cluster-balance", `${moves.moves.length} groups`)
  return ok(moves)
})

const replicate = handle(coreRoutes, "POST /cluster/replicate", function* (request) {
  const { replicas } = yield* request.body()
  const moves = yield* Effect.mapError(GroupControl.replicate(replicas), ofMetadata)
  yield* auditedChange("cluster-replicate", replicas)
  return ok(moves)
})

const lossOf = (image: Image, nodeId: number) =>
  Effect.map(ShardEngines, ({ all }) =>
    GroupControl.lossOf(
      image,
      nodeId,
      all.flatMap(({ isShared, name }) => (isShared === true ? [name] : []))
    )
  )

const loss = handle(coreRoutes, "GET /cluster/nodes/:nodeId/loss", function* () {
  const nodeId = yield* namedNode
  const image = yield* Effect.mapError((yield* Metadata).sync, ofMetadata)
  return ok({ ...(yield* lossOf(image, nodeId)), movesFirst: yield* NodeRemoval.isRunning(nodeId) })
})

const removeNode = handle(coreRoutes, "DELETE /cluster/nodes/:nodeId", function* (request) {
  const nodeId = yield* namedNode
  const { loss = "refuse" } = yield* request.query()
  yield* Effect.catch(NodeRemoval.removeNode(nodeId, loss), (error) =>
    Effect.gen(function* () {
      if (!(error instanceof NodeRemoval.RemovalLosesData)) return yield* ofMetadata(error)
      const lost = lossText(yield* lossOf((yield* Metadata).image(), nodeId))
      return yield* consentRefusal(`The data of node ${nodeId} cannot be moved, because it is down. ${lost}`)
    })
  )
  yield* auditedChange("cluster-node-remove", nodeId)
  return done
})

const transfer = handle(coreRoutes, "POST /cluster/leader", function* (request) {
  const { nodeId } = yield* request.body()
  const cluster = yield* ClusterControl
  yield* Effect.mapError(cluster.transferLeadership(nodeId), ofMetadata)
  yield* auditedChange("cluster-leader", nodeId)
  return done
})

const takeSnapshot = handle(coreRoutes, "POST /cluster/snapshot", function* () {
  const cluster = yield* ClusterControl
  return ok(yield* Effect.mapError(cluster.takeSnapshot, ofMetadata))
})

/** The first piece is asked for before the answer begins, so that a refusal is told as one. */
const exportSnapshot = handle(coreRoutes, "GET /cluster/export", function* () {
  const cluster = yield* ClusterControl
  yield* auditedChange("cluster-export", "metadata")
  const pieces = yield* Stream.runCollect(cluster.exportSnapshot).pipe(Effect.mapError(ofMetadata))
  return HttpServerResponse.uint8Array(Buffer.concat([...pieces]), { contentType: "application/octet-stream" })
})

export const handlers = [
  status,
  addNode,
  removeNode,
  loss,
  groups,
  drain,
  balance,
  replicate,
  transfer,
  takeSnapshot,
  exportSnapshot
]
