/**
 * A group as the users of a coordinator see it, and the offsets that they commit for it.
 */
import type { KeyedRecord } from "./CoordinatorLog.js"
import type { ModernGroup } from "./core/ModernGroup.js"
import type { ClassicGroup } from "./core/ClassicGroup.js"
import type { GroupOffsets, OffsetPlace } from "./core/GroupOffsets.js"
import { type CommittedOffset, encodeOffset, offsetKey } from "./core/GroupRecords.js"

export interface OffsetCommit extends OffsetPlace {
  readonly committed: CommittedOffset
  /** The result of `offsetRecord`, if the caller has made it ahead. `committed.topicId` must then be the current id of the topic. */
  readonly record?: KeyedRecord | undefined
}

export const offsetRecord = (groupId: string, { committed, partition, topic }: OffsetCommit): KeyedRecord => [
  offsetKey(groupId, topic, partition),
  encodeOffset(committed)
]

/** A group, with what is known of it beside its members. */
export interface Group {
  /** Empty while there is `modern`. */
  readonly classic: ClassicGroup
  /** Set where the broker assigns the partitions. */
  readonly modern?: ModernGroup | undefined
  readonly offsets: GroupOffsets
}
