/**
 * Which shard group owns an exact filter. A hash of the filter chooses a slot, and the online groups share the slots by rendezvous hashing.
 */
import { topicHash } from "../../topics/core/topicHash.js"
import { keeperAmong } from "../BrokerNodes.js"

const slotBits = 10

export const slotOf = (filter: string): number => Math.imul(topicHash(filter), 0x9e3779b1) >>> (32 - slotBits)

export interface LayoutGroup {
  readonly groupId: number
  /** A dedicated group publishes, but has no subscribers and owns no filters. */
  readonly isDedicated: boolean
}

export class OwnerLayout {
  /** Two groups work together only if their layouts have the same id. */
  readonly id: string
  readonly groupIds: ReadonlyArray<number>
  readonly ownerIds: ReadonlyArray<number>
  private readonly candidates: ReadonlyArray<{ readonly nodeId: number }>
  /** Filled on demand. */
  private readonly ownersBySlot = new Map<number, number>()

  constructor(online: ReadonlyArray<LayoutGroup>) {
    const groups = online.toSorted((left, right) => left.groupId - right.groupId)
    this.groupIds = groups.map(({ groupId }) => groupId)
    this.ownerIds = groups.flatMap(({ groupId, isDedicated }) => (isDedicated ? [] : groupId))
    this.candidates = this.ownerIds.map((nodeId) => ({ nodeId }))
    this.id = `${this.groupIds}/${this.ownerIds}`
  }

  ownerOf(filter: string): number {
    return this.ownerOfSlot(slotOf(filter))
  }

  ownerOfSlot(slot: number): number {
    let ownerId = this.ownersBySlot.get(slot)
    if (ownerId === undefined) this.ownersBySlot.set(slot, (ownerId = keeperAmong(this.candidates, String(slot)).nodeId))
    return ownerId
  }
}
