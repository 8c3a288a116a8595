/**
 * The metadata with which the survivors of a disaster continue as a new cluster.
 *
 * Invariants
 * - A group continues from the surviving replica that has the most, and a group with a surviving majority keeps all that it has acknowledged.
 * - No node of the old cluster takes part again. A member is refused for its cluster id. A node without a Raft store knows no cluster id, and is
 *   refused for its own id.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import { lostNodes } from "@effectmq/schemas/metadata/NodeAdmission"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { forgetEncryption } from "./admission.js"
import { apply } from "../image/apply.js"
import { keepLevel } from "./compatibility.js"
import { changed, groupsOf, isImplicit, nextEpoch, quorumOf, reducedTo } from "../placement/Groups.js"
import { recordRewind } from "./histories.js"
import type { Image } from "../image/Image.js"

/** The disks may have seen more epochs than the metadata have. */
const epochsSkipped = 10_000

/** Topic ids and revisions are versions of the metadata. The disks may have some from entries that only the lost nodes had. */
export const versionsSkipped = 1_000_000

const restoredPrefix = "restored-"

/** A group of restored or recovered metadata. It may have been served since, so it must not begin again elsewhere. */
export const inNewHistory = (group: ShardGroup, version: number): ShardGroup => ({
  ...group,
  epoch: group.epoch + epochsSkipped,
  history: `${restoredPrefix}${version}`,
  isNew: false
})

/** Whether the cluster was ever restored or recovered, so that its shard groups may have lost their newest writes. */
export const wasRestored = ({ groupsById }: Image): boolean =>
  [...groupsById.values()].some(({ history }) => history.startsWith(restoredPrefix))

/** The id that a cluster had before its first recovery. */
export const originalClusterId = (clusterId: string): string => clusterId.replace(/-r[0-9a-f]{8}$/, "").slice(0, 54)

const onSurvivors = (group: ShardGroup, survives: (nodeId: number) => boolean): ShardGroup => {
  const left = [...new Set([group.primary, ...group.inSync, ...group.replicas])].filter(
    (nodeId) => group.replicas.includes(nodeId) && survives(nodeId)
  )
  if (left.length < 2) return reducedTo(group, survives)
  // Of N replicas with quorum Q, a new primary asks N-Q+1 which of them is furthest ahead. With these lost ones in the list, that is every survivor.
  const absent = group.replicas.filter((nodeId) => !survives(nodeId)).slice(0, left.length - 1)
  const replicas = left.length >= quorumOf(group.replicas) ? group.replicas : [...left, ...absent]
  return changed(group, { ...nextEpoch(group, left[0] as number), replicas, inSync: left, target: left })
}

/** The node whose data directory a node uses: itself, or its first process. */
export const diskOf = ({ locationsByNode }: Image, nodeId: number): number =>
  locationsByNode.get(String(nodeId))?.processOf ?? nodeId

export interface Recovery {
  /** Eight hex digits that tell this recovery from any other. */
  readonly mark: string
  survives(nodeId: number): boolean
}

export const recoveredImage = (image: Image, { mark, survives }: Recovery): Image => {
  const { cluster, groupsById, nodesById, version } = image
  const events: Array<MetadataEvent> = [recordRewind(image)]
  if (cluster !== undefined)
    events.push({ _tag: "ClusterCreated", ...cluster, clusterId: `${originalClusterId(cluster.clusterId)}-r${mark}` })
  for (const group of groupsOf(image)) {
    // The queues of a lost group need a record that it is retired.
    if (isImplicit(group) && (groupsById.size === 0 || survives(group.owner))) continue
    events.push({ _tag: "GroupPut", ...onSurvivors(inNewHistory(group, version), survives) })
  }
  for (const [name, { isStoreless, nodeId }] of nodesById.inOrder()) {
    if (survives(nodeId)) continue
    events.push({ _tag: "NodeUnregistered", nodeId }, ...forgetEncryption(image, nodeId))
    const value = JSON.stringify({ disk: diskOf(image, nodeId) })
    if (isStoreless !== true)
      events.push({ _tag: "DefinitionPut", tenant: defaultTenant, kind: lostNodes.kind, name, revision: version, value })
  }
  const applyAll = (start: Image, all: ReadonlyArray<MetadataEvent>) =>
    all.reduce((after, event) => apply(after, event, version + versionsSkipped), start)
  const recovered = applyAll(image, events)
  return applyAll(recovered, keepLevel(image, recovered, version))
}
