/**
 * Bounds what consumer groups hold. It outlives connections, so it is not part of their memory budget.
 *
 * Only growth is refused: at the limit, members still rejoin and commit the partitions that they have committed before.
 */
import { countGroupMemory } from "@effectmq/runtime/memory/HeldMessages"
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import type { ClassicGroup } from "./core/ClassicGroup.js"
import { memberBytes } from "./core/groupBytes.js"
import type { JoinRequest, SyncRequest } from "./core/GroupMessages.js"
import type { GroupOffsets, OffsetPlace } from "./core/GroupOffsets.js"
import type { CommittedOffset } from "./core/GroupRecords.js"
import type { ModernGroup } from "./core/ModernGroup.js"
import type { GroupCoordinatorLimits } from "../options/GroupCoordinatorLimits.js"
import { limits } from "../limits.js"

/** The fixed fields of a stored classic group with the headers of its record and batch, and those of each member. */
const groupFramingBytes = 128
const memberFramingBytes = 24

export interface CountedGroup {
  readonly classic: ClassicGroup
  readonly modern: ModernGroup | undefined
  readonly offsets: GroupOffsets
  /** As last counted. */
  memberBytes: number
  offsetBytes: number
}

type Commits = ReadonlyArray<OffsetPlace & { readonly committed: CommittedOffset; readonly record?: unknown }>

/** A caller that encodes the records ahead stops at `encodedCommitBytesMax`, so a commit whose last offset has its record is within that. */
export const exceedsCommitLimit = (offsets: GroupOffsets, commits: Commits): boolean =>
  commits.at(-1)?.record === undefined &&
  commits.reduce((sum, { committed, topic }) => sum + offsets.bytesOf(topic, committed), 0) > limits.commitBytesMax

const usualBytesMax = 256 * 1024 * 1024

export class GroupMemory {
  /** The coordinator has ended, and only waits to be collected. */
  isClosed = false
  private bytes = 0

  constructor(
    private readonly options: Pick<GroupCoordinatorLimits, "bytesMax" | "bytesPerGroupMax">,
    private readonly memory: Allowance
  ) {
    countGroupMemory(this)
  }

  get usedBytes(): number {
    return this.isClosed ? 0 : this.bytes
  }

  private get bytesPerGroupMax(): number {
    return this.options.bytesPerGroupMax ?? limits.groupBytesMax
  }

  private get bytesMax(): number {
    return this.memory.capped(this.options.bytesMax ?? usualBytesMax)
  }

  get isFull(): boolean {
    return !this.allows(0, 1)
  }

  countMembers(group: CountedGroup, bytes = group.classic.measureBytes() + (group.modern?.state.sizeBytes ?? 0)): void {
    this.bytes += bytes - group.memberBytes
    group.memberBytes = bytes
  }

  countOffsets(group: CountedGroup): void {
    this.bytes += group.offsets.sizeBytes - group.offsetBytes
    group.offsetBytes = group.offsets.sizeBytes
  }

  /** What the members of a group may still grow by. */
  roomBytesOf({ memberBytes }: CountedGroup): number {
    return Math.min(this.bytesPerGroupMax - memberBytes, this.bytesMax - this.bytes)
  }

  allowsJoin(group: CountedGroup, { clientId, instanceId, memberId, newMemberId, protocols }: JoinRequest): boolean {
    const { members } = group.classic
    const known = instanceId === undefined ? members.get(memberId) : members.ofInstance(instanceId)
    const before = known === undefined ? 0 : memberBytes(known.memberId, known.clientId, known.protocols)
    return this.allows(group.memberBytes, memberBytes(memberId || newMemberId, clientId, protocols) - before)
  }

  /** A classic group is stored as one record. If that were too large, the group would rebalance without end. */
  allowsSync(group: CountedGroup, { assignments, memberId: leaderId }: SyncRequest, recordBytesMax: number): boolean {
    if (assignments.size === 0) return true
    const { groupId, members, protocolName, protocolType = "" } = group.classic
    let [more, recordBytes] = [0, groupFramingBytes + Buffer.byteLength(`${groupId}${protocolType}${protocolName}${leaderId}`)]
    for (const { assignment, clientHost, clientId, instanceId = "", memberId, protocols } of members.all()) {
      const assignedBytes = assignments.get(memberId)?.length ?? 0
      const metadataBytes = protocols.find(({ name }) => name === protocolName)?.metadata.length ?? 0
      more += assignedBytes - assignment.length
      recordBytes +=
        memberFramingBytes + Buffer.byteLength(memberId + instanceId + clientId + clientHost) + metadataBytes + assignedBytes
    }
    return recordBytes <= recordBytesMax && this.allows(group.memberBytes, more)
  }

  allowsCommit({ offsets }: CountedGroup, commits: Commits): boolean {
    if (exceedsCommitLimit(offsets, commits)) return false
    let more = 0
    for (const { committed, partition, topic } of commits) {
      const bytes = offsets.bytesOf(topic, committed)
      // What shrinks earns nothing: a request may name it many times.
      more += Math.max(bytes - offsets.bytesOf(topic, offsets.get(topic, partition)), 0)
    }
    return this.allows(offsets.sizeBytes, more)
  }

  private allows(ownBytes: number, more: number): boolean {
    return more <= 0 || (ownBytes + more <= this.bytesPerGroupMax && this.bytes + more <= this.bytesMax)
  }
}
