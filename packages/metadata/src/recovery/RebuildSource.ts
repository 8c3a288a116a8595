/**
 * The leader's part in rebuilding the Raft store of a member that has lost it. docs/architecture/metadata.md explains why this is safe.
 *
 * Invariants
 * - The snapshot includes an entry that was proposed after the request had arrived. The caller takes no part in Raft meanwhile, so a majority
 *   without it has that entry and all entries before it.
 * - Only the process that listens at the member's address can take its place, and only while the old store sends no heartbeats.
 * - A node that has the only replica of a shard group is not replaced by an empty data directory, because its disk may only be unmounted.
 *   For the same reason, an empty data directory waits until the other replicas of each group are known to have all acknowledged writes.
 */
import type { RaftNodeService } from "@effectmq/raft/RaftNode"
import { type MetadataError, MetadataUnavailable, NodeIdTaken } from "@effectmq/schemas/metadata/MetadataError"
import type { Member } from "@effectmq/schemas/raft/Membership"
import type { RebuildItem, RebuildStore } from "@effectmq/schemas/rpc/MetadataRpcs"
import type * as Rpc from "effect/rpc/Rpc"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import type { ClusterPeersService } from "../ClusterPeers.js"
import { stamp } from "../Controller.js"
import { groupsOf, isAlive, quorumOf, soleReplicasOf, withProcesses } from "../core/placement/Groups.js"
import type { Image } from "../core/image/Image.js"
import type { MetadataMachine } from "../replication/MetadataMachine.js"
import { leadershipOf } from "../commands/leadershipOf.js"
import { writeContent } from "../replication/snapshots.js"

export interface RebuildSourceParts {
  readonly raft: RaftNodeService
  readonly machine: MetadataMachine
  readonly peers: ClusterPeersService
}

const callBackMsMax = 2_000
const chunkBytesMax = 256 * 1024

const notYet = (message: string) => new MetadataUnavailable({ reason: "busy", message })

/** The leader that a node can ask for a new store, if one is known. */
export const rebuildSourceOf = (raft: RaftNodeService): Member | undefined => {
  const { leaderId, membership } = raft.status()
  return membership.members.find((member) => member.nodeId === leaderId)
}

/** The groups that may have acknowledged writes which no running replica outside the node's data directory has. */
const groupsThatMayNeed = (image: Image, nodeId: number): ReadonlyArray<number> => {
  const lost = withProcesses(image, nodeId)
  return groupsOf(image).flatMap(({ groupId, inSync, isNew, replicas }) => {
    if (isNew || !replicas.some((id) => lost.includes(id))) return []
    const others = inSync.filter((id) => !lost.includes(id) && isAlive(image, id))
    return others.length > replicas.length - quorumOf(replicas) ? [] : [groupId]
  })
}

/** Commits the change to the new store, and returns the term in which it was committed. */
const replaceStore = (
  { machine, peers, raft }: RebuildSourceParts,
  { keepsShards, nodeId, storeId }: Rpc.Payload<typeof RebuildStore>
): Effect.Effect<number, MetadataError> =>
  Effect.gen(function* () {
    const { members } = raft.status().membership
    const leadership = leadershipOf(machine, members)
    if (leadership === undefined) return yield* notYet("the leader has changed")
    const image = machine.view.image()
    const known = image.nodesById.get(String(nodeId))
    if (known?.storeId === undefined) return yield* notYet(`node ${nodeId} is not registered`)
    const { fencedAtMs, registeredAtMs: _, ...node } = known
    const replacesStoreId = known.storeId
    const refused = (reason?: string) => new NodeIdTaken({ nodeId, storeId: replacesStoreId, ...(reason && { reason }) })
    const member = members.find((one) => one.nodeId === nodeId)
    if (member === undefined) return yield* refused()
    const sole = keepsShards ? [] : withProcesses(image, nodeId).flatMap((id) => soleReplicasOf(image, id))
    if (sole.length > 0) {
      const advice = `start it with its own data directory, or give that data up with effectmq cluster remove ${nodeId} and add the node again`
      return yield* refused(`its data directory has the only replica of shard group ${sole.join(", ")}: ${advice}`)
    }
    const found = yield* Effect.mapError(Effect.timeout(peers.at(member).identify({ nodeId }), callBackMsMax), () =>
      notYet(`the leader does not reach node ${nodeId} at its address ${member.address}`)
    )
    if (found.storeId !== storeId) return yield* refused(`it is running at ${member.address}, so give this node another id`)
    if (fencedAtMs === undefined) return yield* notYet(`the leader has not fenced node ${nodeId} yet`)
    const needing = keepsShards ? [] : groupsThatMayNeed(image, nodeId)
    if (needing.length > 0) {
      const advice = `start the nodes that are down, start this one with its own data directory, or use effectmq cluster remove ${nodeId}`
      return yield* notYet(`shard group ${needing.join(", ")} has too few other replicas that are running and in sync: ${advice}`)
    }
    yield* leadership.submit({ _tag: "RegisterNode", ...(yield* stamp), ...node, storeId, replacesStoreId })
    return leadership.term
  })

export const rebuildStore = (
  parts: RebuildSourceParts,
  request: Rpc.Payload<typeof RebuildStore>
): Stream.Stream<RebuildItem, MetadataError> =>
  Stream.unwrap(
    Effect.gen(function* () {
      const { machine, raft } = parts
      const term = yield* replaceStore(parts, request)
      const { content } = machine.replica
      const { membership, membershipIndex } = raft.status()
      // While this node leads, the last entry of the snapshot is of its term.
      if (machine.leadsInTerm !== term) return yield* notYet("the leader has changed")
      if (membershipIndex > content.point.index) return yield* notYet("the membership is changing")
      const chunks = yield* writeContent(content, chunkBytesMax)
      const items = chunks.map((data): RebuildItem => ({ _tag: "Chunk", data }))
      return Stream.rechunk(Stream.fromIterable<RebuildItem>([{ _tag: "Position", term, membership }, ...items]), 1)
    })
  )
