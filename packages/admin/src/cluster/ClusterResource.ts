/**
 * `/cluster`: its nodes, who takes part, who leads, and snapshots of its metadata.
 */
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import * as GroupControl from "@effectmq/cluster/GroupControl"
import * as NodeRemoval from "@effectmq/cluster/NodeRemoval"
import { BalanceBody, DrainBody, ReplicateBody } from "@effectmq/schemas/admin/ShardGroups"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { AddNodeBody, TransferBody } from "@effectmq/schemas/admin/Cluster"
import { ClusterControl } from "@effectmq/metadata/ClusterControl"
import { holdingsOf } from "@effectmq/metadata/core/Holdings"
import type { Image } from "@effectmq/metadata/core/Image"
import { NodeRole } from "@effectmq/schemas/metadata/Node"
import { sharesPartitions } from "@effectmq/metadata/core/Placement"
import { Metadata, msWithoutQuorum } from "@effectmq/metadata/Metadata"
import { makePause } from "@effectmq/schemas/Ticks"
import * as HttpRouter from "@effect/platform/HttpRouter"
import * as HttpServerResponse from "@effect/platform/HttpServerResponse"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { audited, badRequest, body, done, ofMetadata, ok, pathPart, query } from "../http/AdminRequest.js"
import { RemovalQuery } from "../http/Queries.js"

/** Changes of the cluster belong to no tenant. */
const auditedChange = (change: string, target: string | number) => audited("", change, String(target))

/** Nodes of earlier releases store data without saying so. */
const rolesOf = ({ nodesById }: Image, nodeId: number) => {
  const node = nodesById.get(String(nodeId))
  return node && NodeRole.literals.filter((role) => (role === "journal" ? node.isStoreless !== true : node.roles.includes(role)))
}

const status = Effect.gen(function* () {
  const asked = yield* (yield* ClusterControl).status
  const metadata = yield* Metadata
  const image = metadata.image()
  const staleMs = asked.stale ? (metadata.staleMs?.() ?? 0) : msWithoutQuorum(metadata)
  const answer = staleMs === undefined ? asked : { ...asked, stale: true, staleMs }
  if (!sharesPartitions(image)) return ok(answer)
  const groups = GroupControl.statusOf(image)
  // For each node with groups that have no other replica, all partitions and queues are looked at.
  const pause = makePause("admin.cluster")
  const nodes = yield* Effect.forEach(answer.nodes, (node) =>
    Effect.zipLeft(
      Effect.sync(() => ({ ...node, holds: holdingsOf(image, node.nodeId), roles: rolesOf(image, node.nodeId) })),
      pause
    )
  )
  return ok({ ...answer, groups: staleMs === undefined ? groups : GroupControl.withoutQuorum(groups, staleMs), nodes })
})

const addNode = Effect.gen(function* () {
  const node = yield* body(AddNodeBody)
  const cluster = yield* ClusterControl
  yield* Effect.mapError(cluster.addNode(node), ofMetadata)
  yield* auditedChange("cluster-node-add", `${node.nodeId}@${node.address}`)
  return done
})

const namedNode = Effect.flatMap(pathPart("nodeId"), (part) =>
  /^\d{1,10}$/.test(part) ? Effect.succeed(Number(part)) : Effect.fail(badRequest(`invalid node id: ${part}`))
)

const groups = Effect.gen(function* () {
  const progress = (yield* ClusterContext).groups?.progress()
  const metadata = yield* Metadata
  const known = GroupControl.statusOf(metadata.image(), progress)
  const staleMs = msWithoutQuorum(metadata)
  return ok(staleMs === undefined ? known : GroupControl.withoutQuorum(known, staleMs))
})

const drain = Effect.gen(function* () {
  const { cancel = false, nodeId } = yield* body(DrainBody)
  const moves = yield* Effect.mapError(GroupControl.drain(nodeId, !cancel), ofMetadata)
  yield* auditedChange(cancel ? "cluster-drain-cancel" : "cluster-drain", nodeId)
  return ok(moves)
})

const balance = Effect.gen(function* () {
  const { dryRun = false } = yield* body(BalanceBody)
  const moves = yield* Effect.mapError(GroupControl.balance(dryRun), ofMetadata)
  if (!dryRun) yield* auditedChange("cluster-balance", `${moves.moves.length} groups`)
  return ok(moves)
})

const replicate = Effect.gen(function* () {
  const { replicas } = yield* body(ReplicateBody)
  const moves = yield* Effect.mapError(GroupControl.replicate(replicas), ofMetadata)
  yield* auditedChange("cluster-replicate", replicas)
  return ok(moves)
})

const loss = Effect.gen(function* () {
  const shared = (yield* ShardEngines).all.flatMap(({ isShared, name }) => (isShared === true ? [name] : []))
  const nodeId = yield* namedNode
  const image = yield* Effect.mapError((yield* Metadata).sync, ofMetadata)
  return ok({ ...GroupControl.lossOf(image, nodeId, shared), movesFirst: yield* NodeRemoval.isRunning(nodeId) })
})

const removeNode = Effect.gen(function* () {
  const nodeId = yield* namedNode
  const { loss } = yield* query(RemovalQuery)
  yield* Effect.mapError(NodeRemoval.removeNode(nodeId, loss), ofMetadata)
  yield* auditedChange("cluster-node-remove", nodeId)
  return done
})

const transfer = Effect.gen(function* () {
  const { nodeId } = yield* body(TransferBody)
  const cluster = yield* ClusterControl
  yield* Effect.mapError(cluster.transferLeadership(nodeId), ofMetadata)
  yield* auditedChange("cluster-leader", nodeId)
  return done
})

const takeSnapshot = Effect.gen(function* () {
  const cluster = yield* ClusterControl
  return ok(yield* Effect.mapError(cluster.takeSnapshot, ofMetadata))
})

/** The first piece is asked for before the answer begins, so that a refusal is told as one. */
const exportSnapshot = Effect.gen(function* () {
  const cluster = yield* ClusterControl
  yield* auditedChange("cluster-export", "metadata")
  const pieces = yield* Stream.runCollect(cluster.exportSnapshot).pipe(Effect.mapError(ofMetadata))
  return HttpServerResponse.uint8Array(Buffer.concat([...pieces]), { contentType: "application/octet-stream" })
})

export const router = HttpRouter.empty.pipe(
  HttpRouter.get("/cluster", status),
  HttpRouter.post("/cluster/nodes", addNode),
  HttpRouter.del("/cluster/nodes/:nodeId", removeNode),
  HttpRouter.get("/cluster/nodes/:nodeId/loss", loss),
  HttpRouter.get("/cluster/groups", groups),
  HttpRouter.post("/cluster/drain", drain),
  HttpRouter.post("/cluster/balance", balance),
  HttpRouter.post("/cluster/replicate", replicate),
  HttpRouter.post("/cluster/leader", transfer),
  HttpRouter.post("/cluster/snapshot", takeSnapshot),
  HttpRouter.get("/cluster/export", exportSnapshot)
)
