/**
 * Decides whether a node may give up a damaged store, because other nodes have sound copies.
 *
 * Invariant: a node announces its damage in the metadata before it looks at the other nodes. So of several nodes that decide at the same time,
 * the last one sees all others, and the last copy is never given up.
 */
import { recordsOf } from "@effectmq/metadata/core/cluster/admission"
import { groupsOf, isAlive, quorumOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { ClusterStatus } from "@effectmq/schemas/admin/Cluster"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { damagedNodes } from "@effectmq/schemas/metadata/NodeAdmission"
import * as Effect from "effect/Effect"

/** The Raft store, or the name of an engine. */
export type StoreName = "metadata" | "file" | "rocksdb"

export const damagedStoresOf = (image: Image, nodeId: number): ReadonlyArray<string> =>
  recordsOf(image, damagedNodes).get(nodeId)?.stores ?? []

/** Returns an image that shows the announcement. */
export const announceDamage = (nodeId: number, store: StoreName) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const known = damagedStoresOf(yield* metadata.sync, nodeId)
    if (!known.includes(store))
      yield* Definitions.change(defaultTenant, [Definitions.put(damagedNodes, String(nodeId), { stores: [...known, store] })])
    return metadata.image()
  })

export const withdrawDamage = (nodeId: number) =>
  Definitions.change(defaultTenant, [Definitions.remove(damagedNodes, String(nodeId))])

const groupsOn = (image: Image, nodeId: number) =>
  groupsOf(image).filter(({ isNew, replicas }) => !isNew && replicas.includes(nodeId))

/** The groups on the node of which no other node is known to have a complete and undamaged replica. */
export const groupsWithoutSoundCopy = (image: Image, nodeId: number): ReadonlyArray<number> => {
  const isSound = (other: number) => other !== nodeId && damagedStoresOf(image, other).every((store) => store === "metadata")
  return groupsOn(image, nodeId).flatMap(({ groupId, inSync }) => (inSync.some(isSound) ? [] : [groupId]))
}

/** Whether a restart of the node costs its groups no more than it does while all other nodes are running. */
export const mayRestart = (image: Image, nodeId: number): boolean =>
  groupsOn(image, nodeId).every(({ inSync, replicas }) => {
    const others = inSync.filter((other) => other !== nodeId && isAlive(image, other))
    return others.length >= Math.min(quorumOf(replicas), replicas.length - 1)
  })

export const isInSyncEverywhere = (image: Image, nodeId: number): boolean =>
  groupsOn(image, nodeId).every(({ inSync, isOpen }) => isOpen && inSync.includes(nodeId))

/** Whether the other voters that are running with an undamaged Raft store are a majority. */
export const hasSoundMajority = (image: Image, { nodes }: ClusterStatus, nodeId: number): boolean => {
  const voters = nodes.filter(({ part }) => part === "voter" || part === "outgoing")
  const sound = voters.filter(
    (voter) =>
      voter.nodeId !== nodeId && voter.report?.standing === "alive" && !damagedStoresOf(image, voter.nodeId).includes("metadata")
  )
  return sound.length * 2 > voters.length
}
