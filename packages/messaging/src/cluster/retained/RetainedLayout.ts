/**
 * Which shard groups store the retained message of a topic. Every group computes the same layout from the same metadata.
 *
 * The first two levels of a topic choose a slot, so a filter such as `devices/17/#` concerns one group. The online groups share the slots
 * by rendezvous hashing. If the owner has fewer than three replicas, a group on other nodes keeps a second copy.
 */
import { generalGroupsOf, groupsOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { groupPeersOf, keeperAmong } from "../BrokerNodes.js"
import { topicHash } from "../../topics/core/topicHash.js"

const slotCount = 4096
const slash = 0x2f

export interface LayoutGroup {
  readonly groupId: number
  readonly replicas: ReadonlyArray<number>
}

const mixed = (hash: number): number => {
  const first = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35)
  return (second ^ (second >>> 16)) >>> 0
}

const slotOf = (topic: string): number => {
  let hash = 0x811c9dc5
  for (let at = 0, levels = 0; at < topic.length; at++) {
    const code = topic.charCodeAt(at)
    if (code === slash && ++levels === 2) break
    hash = Math.imul(hash ^ code, 0x01000193)
  }
  return mixed(hash) % slotCount
}

/** The order in which a subscriber gets retained messages. It does not depend on the layout, so one number says how far a subscriber has come. */
export const orderKeyOf = (topic: string): number => {
  let other = topic.length
  for (let at = 0; at < topic.length; at++) other = (Math.imul(other, 0x2c1b3c6d) + topic.charCodeAt(at)) | 0
  return mixed(topicHash(topic)) * 2 ** 16 + (mixed(other) >>> 16)
}

export const orderKeyLimit = 2 ** 48

export class RetainedLayout {
  readonly id: string
  readonly groupIds: ReadonlyArray<number>
  readonly hasSecondCopies: boolean
  private readonly candidates: ReadonlyArray<LayoutGroup & { readonly nodeId: number }>
  private readonly holdersBySlot = new Map<number, ReadonlyArray<number>>()
  private readonly holdersByText = new Map<string, ReadonlyArray<number>>()

  constructor(groups: ReadonlyArray<LayoutGroup>) {
    this.groupIds = groups.map(({ groupId }) => groupId)
    this.candidates = groups.map((group) => ({ ...group, nodeId: group.groupId }))
    this.hasSecondCopies = groups.some(({ replicas }) => replicas.length < 3)
    this.id = idOf(groups)
  }

  /** The owner comes first. There is none while no group is online. */
  holdersOf(topic: string): ReadonlyArray<number> {
    const slot = slotOf(topic)
    let holders = this.holdersBySlot.get(slot)
    if (holders === undefined) this.holdersBySlot.set(slot, (holders = this.holdersOfSlot(slot)))
    return holders
  }

  /** The owners of all topics that the filter can match. */
  ownersOf(filter: string): ReadonlyArray<number> {
    const isSpread = filter.split("/", 2).some((level) => level === "+" || level === "#")
    return isSpread ? this.groupIds : this.holdersOf(filter).slice(0, 1)
  }

  private holdersOfSlot(slot: number): ReadonlyArray<number> {
    const { candidates } = this
    if (candidates.length === 0) return []
    const owner = keeperAmong(candidates, String(slot))
    const apart = candidates.filter(({ replicas }) => !replicas.some((nodeId) => owner.replicas.includes(nodeId)))
    // If every group shares a node with the owner, each of the owner's nodes needs a group that survives its loss.
    const choices =
      apart.length > 0 ? [apart] : owner.replicas.map((nodeId) => candidates.filter(({ replicas }) => !replicas.includes(nodeId)))
    const copies = choices.flatMap((groups) => (groups.length === 0 ? [] : keeperAmong(groups, String(slot))))
    const ids = (owner.replicas.length >= 3 ? [owner] : [owner, ...copies]).map(({ groupId }) => groupId)
    if (!this.holdersByText.has(String(ids))) this.holdersByText.set(String(ids), ids)
    return this.holdersByText.get(String(ids)) as ReadonlyArray<number>
  }
}

const idOf = (groups: ReadonlyArray<LayoutGroup>): string => {
  const hasSecondCopies = groups.some(({ replicas }) => replicas.length < 3)
  const text = groups.map(({ groupId, replicas }) => (hasSecondCopies ? `${groupId}:${[...replicas].sort()}` : groupId)).join(" ")
  return orderKeyOf(text).toString(36)
}

const layoutsByImage = new WeakMap<Image, RetainedLayout>()

/** undefined if `ownGroupId` is the only group that can store or publish retained messages. */
export const retainedLayoutOf = (image: Image, ownGroupId: number): RetainedLayout | undefined => {
  const groups = generalGroupsOf(image).filter(({ isNew }) => !isNew)
  const peers = groupPeersOf(image, groups)
  const hasDedicated = groupsOf(image).some(({ groupId, isDedicated }) => isDedicated && groupId !== ownGroupId)
  if (!hasDedicated && peers.every(({ nodeId }) => nodeId === ownGroupId)) return undefined
  const online = new Set(peers.flatMap(({ isLost, nodeId }) => (isLost ? [] : nodeId)))
  const layout = layoutsByImage.get(image) ?? new RetainedLayout(groups.filter(({ groupId }) => online.has(groupId)))
  layoutsByImage.set(image, layout)
  return layout
}
