/**
 * A new cluster from a file that `effectmq cluster snapshot` made (core/log/SnapshotFormat). Every first member of it is given the same
 * file and the same list of members, so that they begin alike.
 *
 * What the file says of the old cluster's nodes is left out by default: the new ones register anew. The cluster keeps its id.
 */
import { groupsOf, reducedTo } from "../core/placement/Groups.js"
import { votersMax } from "@effectmq/raft/core/MembershipChange"
import { RaftStore, type RaftStoreError } from "@effectmq/raft/RaftStore"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { deletedTopics } from "@effectmq/schemas/metadata/DeletedTopic"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { Node } from "@effectmq/schemas/metadata/Node"
import type { Member } from "@effectmq/schemas/raft/Membership"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { forgetEncryption, forgetParts } from "../core/cluster/admission.js"
import { apply } from "../core/image/apply.js"
import { keepLevel } from "../core/cluster/compatibility.js"
import { chainAfter } from "../core/log/EntryChain.js"
import { recordHistories, recordRewind } from "../core/cluster/histories.js"
import type { Image } from "../core/image/Image.js"
import { isInternalTopic } from "../core/placement/Placement.js"
import { inNewHistory } from "../core/cluster/recoveredImage.js"
import { Table } from "../core/image/Table.js"
import { pauseOutsideJobs } from "./pauseOutsideJobs.js"
import { isSeedable, seed } from "./seed.js"
import { readContent } from "../replication/snapshots.js"

/**
 * `damaged`: the file is no whole snapshot, or of a newer release. `not-empty`: there is something in the store already. `members`: more of
 * them than may vote.
 */
export class RestoreRefused extends Data.TaggedError("RestoreRefused")<{
  readonly reason: "damaged" | "not-empty" | "members"
  readonly message: string
}> {}

export interface Restored {
  readonly clusterId: string
  /** Version of the image. */
  readonly version: number
  /** Without those of the broker itself. */
  readonly topics: number
  readonly users: number
  /** The jobs that wait for the operator, such as `connector billing`. */
  readonly pausedJobs: ReadonlyArray<string>
}

const restoredOf = (image: Image): Restored => ({
  clusterId: image.cluster?.clusterId ?? "",
  version: image.version,
  topics: [...image.topicsByName.values()].filter(({ name }) => !isInternalTopic(name)).length,
  users: image.usersByName.size,
  pausedJobs: pauseOutsideJobs(image).map(
    ({ kind, name, tenant }) =>
      `${kind.replace("cluster-", "")} ${name}${tenant === defaultTenant ? "" : ` of the tenant ${tenant}`}`
  )
})

/** Reads the file whole, and says what is in it. */
export const inspect = (chunks: ReadonlyArray<Uint8Array>): Effect.Effect<Restored, RestoreRefused> =>
  Effect.map(read(chunks), ({ image }) => restoredOf(image))

/** The nodes that were captured with these metadata, and the replicas of each shard group that has data. */
export const layoutOf = (chunks: ReadonlyArray<Uint8Array>) =>
  Effect.map(read(chunks), ({ backupNodeIds = [], image }) => ({
    backupNodeIds,
    groups: groupsOf(image).filter(({ isNew }) => !isNew)
  }))

const read = (chunks: ReadonlyArray<Uint8Array>) =>
  Effect.flatMap(readContent(chunks), (content) =>
    Result.isSuccess(content)
      ? Effect.succeed(content.success)
      : Effect.fail(new RestoreRefused({ reason: "damaged", message: `the snapshot cannot be used: ${content.failure}` }))
  )

/** Nobody listens there. An old address must not be called: the old cluster may still run, under the same id. */
const noAddress = "127.0.0.1:0"

const keptNodes = ({ nodesById }: Image, isKept: (nodeId: number) => boolean): Image["nodesById"] => {
  let kept: Image["nodesById"] = Table.empty()
  for (const [key, { storeId: _, ...node }] of nodesById) {
    if (isKept(node.nodeId)) kept = kept.set(key, { ...node, addresses: [], rpcAddress: noAddress })
  }
  return kept
}

/**
 * Each group continues from one replica, and the others are rebuilt from it. A replica that was captured together with the metadata is
 * preferred even to the primary, because a message that moved between two groups can be missing if they come from different moments.
 */
const keptGroups = (
  { groupsById, version }: Image,
  isKept: (nodeId: number) => boolean,
  backupNodeIds: ReadonlyArray<number>
): Image["groupsById"] => {
  let kept: Image["groupsById"] = Table.empty()
  for (const [key, group] of groupsById) {
    const { inSync, primary, replicas } = group
    const source = [primary, ...inSync].find((id) => backupNodeIds.includes(id) && replicas.includes(id) && isKept(id))
    const reduced = reducedTo(inNewHistory(group, version), source === undefined ? isKept : (id) => id === source)
    // The former primary takes the group back once its replica is rebuilt.
    const isHandedBack = source !== undefined && source !== primary && isKept(primary)
    kept = kept.set(key, isHandedBack ? { ...reduced, target: [primary, source] } : reduced)
  }
  return kept
}

/**
 * The new cluster does not finish the deletions of the old one. Another cluster on the same bucket may use such a topic again, if it was
 * restored from an earlier backup.
 */
const forgetDeletions = ({ definitions }: Image): ReadonlyArray<MetadataEvent> => {
  const { kind } = deletedTopics
  const { byName } = definitions.setOf(kind, defaultTenant)
  return Array.from(byName.values(), ({ name }) => ({ _tag: "DefinitionDeleted", tenant: defaultTenant, kind, name }))
}

/** `returnsWithData`: these old nodes stay registered, so that their partitions and messages wait for them until they start. */
export const restore = (
  chunks: ReadonlyArray<Uint8Array>,
  members: ReadonlyArray<Member>,
  returnsWithData: (nodeId: number, node?: Node) => boolean = () => false
): Effect.Effect<Restored, RestoreRefused | RaftStoreError, RaftStore> =>
  Effect.gen(function* () {
    const store = yield* RaftStore
    if (members.length > votersMax) {
      const message = `a new cluster can have at most ${votersMax} voters, not ${members.length}: add the others as learners or observers`
      return yield* Effect.fail(new RestoreRefused({ reason: "members", message }))
    }
    if (!isSeedable(store.stored)) {
      const message = "this data directory already contains metadata: use an empty one"
      return yield* Effect.fail(new RestoreRefused({ reason: "not-empty", message }))
    }
    const { backupNodeIds = [], image, point } = yield* read(chunks)
    const returns = (id: number) => returnsWithData(id, image.nodesById.get(String(id)))
    const groupsById = keptGroups(image, (id) => returns(id) || members.some(({ nodeId }) => nodeId === id), backupNodeIds)
    const nodesById = keptNodes(image, returns)
    const forgotten = [...image.nodesById.values()].flatMap(({ nodeId }) => [
      ...(returns(nodeId) ? [] : forgetEncryption(image, nodeId)),
      // The restored nodes may be given other parts, and record those when they start.
      ...forgetParts(image, nodeId)
    ])
    const applyAll = (start: Image, events: ReadonlyArray<MetadataEvent>) =>
      events.reduce((after, event) => apply(after, event, image.version), start)
    const restored = applyAll(image, [
      ...forgotten,
      ...forgetDeletions(image),
      ...pauseOutsideJobs(image),
      ...recordHistories(image),
      recordRewind(image)
    ])
    const kept = applyAll(restored, keepLevel(image, { ...restored, nodesById }, image.version))
    // Members that were given the files of different backups may choose different replicas. Their hashes then differ, which stops them.
    const sources = [...groupsById.values()].map(({ groupId, primary }) => `${groupId}:${primary}`).sort()
    const hash = backupNodeIds.length === 0 ? point.hash : chainAfter(point.hash, point.index, Buffer.from(sources.join()))
    yield* seed(store, { ...kept, nodesById, groupsById, locationsByNode: Table.empty() }, hash, members)
    return restoredOf(image)
  })
