/**
 * `/api/v1/groups`: the consumer groups of Kafka clients. `GET` lists, `GET` and `DELETE /<group>`; `POST /<group>/reset` moves the
 * offsets of a group without members, and `POST /<group>/reset/preview` answers how they would move.
 */
import * as Schema from "effect/Schema"

/** `preparing`: its members join. `completing`: its partitions are being shared out. */
export const GroupStanding = Schema.Literals(["empty", "preparing", "completing", "stable"])
export type GroupStanding = typeof GroupStanding.Type

export const UnavailablePartition = Schema.Struct({ topic: Schema.String, partition: Schema.Int, reason: Schema.String })
export type UnavailablePartition = typeof UnavailablePartition.Type

export const GroupSummary = Schema.Struct({
  tenant: Schema.String,
  group: Schema.String,
  /** `consumer`: the protocol of KIP-848. */
  type: Schema.Literals(["classic", "consumer", "share"]),
  state: GroupStanding,
  members: Schema.Int,
  /** Records that it has not read, of all partitions that it has committed something of. */
  lag: Schema.Int,
  /** Partitions that cannot be read now, and are left out of `lag`. Absent if there are none. */
  unavailable: Schema.optional(Schema.Array(UnavailablePartition))
})
export type GroupSummary = typeof GroupSummary.Type

export const GroupList = Schema.Array(GroupSummary)

export const GroupMember = Schema.Struct({
  memberId: Schema.String,
  /** null: it is no static member. */
  instanceId: Schema.NullOr(Schema.String),
  clientId: Schema.String,
  address: Schema.String,
  /**
   * The partitions that it reads. Absent for members that are not consumers, such as Kafka Connect workers, and for members beyond the first 512 KiB of
   * a classic group's assignments.
   */
  assignment: Schema.optional(Schema.Array(Schema.Struct({ topic: Schema.String, partitions: Schema.Array(Schema.Int) })))
})
export type GroupMember = typeof GroupMember.Type

export const GroupPartition = Schema.Struct({
  topic: Schema.String,
  partition: Schema.Int,
  /** The next record that the group reads. */
  offset: Schema.Int,
  /** One past the last record. */
  endOffset: Schema.Int,
  lag: Schema.Int,
  committedAtMs: Schema.Number
})
export type GroupPartition = typeof GroupPartition.Type

export const GroupView = Schema.Struct({
  ...GroupSummary.fields,
  generation: Schema.Int,
  /** How partitions are shared out, by its name; null where nobody shares. */
  protocol: Schema.NullOr(Schema.String),
  memberList: Schema.Array(GroupMember),
  partitions: Schema.Array(GroupPartition)
})
export type GroupView = typeof GroupView.Type

const offset = Schema.Int.check(Schema.isGreaterThanOrEqualTo(0))

/** A line of a preview that the caller has confirmed. */
export const ConfirmedOffset = Schema.Struct({
  topic: Schema.String,
  partition: offset,
  offset: Schema.NullOr(offset),
  newOffset: offset
})
export type ConfirmedOffset = typeof ConfirmedOffset.Type

/** Exactly one of `to`, `timeMs` and `shift` is given. An offset outside of a partition becomes its first or its end offset. */
export const ResetGroupBody = Schema.Struct({
  /** Only this topic, even if the group has not read it yet. Absent: all topics that the group has offsets in. */
  topic: Schema.optional(Schema.String),
  /** Limits the reset to a part of `topic`. */
  only: Schema.optional(Schema.Struct({ partitions: Schema.Array(offset).check(Schema.isMinLength(1)) })),
  /** An offset, or the first or next record. */
  to: Schema.optional(Schema.Union([Schema.Literals(["earliest", "latest"]), offset])),
  /** The first record that is not older than this time, in milliseconds since 1970. */
  timeMs: Schema.optional(offset),
  /** Is added to each committed offset. A partition without one is left out. */
  shift: Schema.optional(Schema.Int),
  /** The preview of this reset. The reset then sets exactly these offsets, and is refused if the group has moved since. */
  confirmed: Schema.optional(Schema.Array(ConfirmedOffset))
})
export type ResetGroupBody = typeof ResetGroupBody.Type

export const OffsetChange = Schema.Struct({
  topic: Schema.String,
  partition: Schema.Int,
  /** The committed offset, or null if there is none. */
  offset: Schema.NullOr(Schema.Int),
  newOffset: Schema.Int,
  startOffset: Schema.Int,
  endOffset: Schema.Int
})
export type OffsetChange = typeof OffsetChange.Type

export const OffsetChangeList = Schema.Array(OffsetChange)
