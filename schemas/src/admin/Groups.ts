/**
 * `/api/v1/groups`: the consumer groups of Kafka clients. `GET` lists, `GET` and `DELETE /<group>`; `POST /<group>/reset` lets a group
 * that nobody is in go on elsewhere.
 */
import * as Schema from "effect/Schema"

/** `preparing`: its members join. `completing`: its partitions are being shared out. */
export const GroupStanding = Schema.Literal("empty", "preparing", "completing", "stable")
export type GroupStanding = typeof GroupStanding.Type

export const UnavailablePartition = Schema.Struct({ topic: Schema.String, partition: Schema.Int, reason: Schema.String })
export type UnavailablePartition = typeof UnavailablePartition.Type

export const GroupSummary = Schema.Struct({
  tenant: Schema.String,
  group: Schema.String,
  /** `consumer`: the protocol of KIP-848. Absent in the answers of releases before 0.6.0, which have only `classic`. */
  type: Schema.optional(Schema.Literal("classic", "consumer", "share")),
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
   * The partitions that it reads. Absent for members that are not consumers, such as Kafka Connect workers, for members beyond the first 512 KiB of
   * a classic group's assignments, and from releases up to 0.6.0.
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

const offset = Schema.Int.pipe(Schema.nonNegative())

/** With `topic`: there alone, also where the group has read nothing of it yet. */
export const ResetGroupBody = Schema.Struct({
  topic: Schema.optional(Schema.String),
  /** An offset, or the first or next record. */
  to: Schema.optional(Schema.Union(Schema.Literal("earliest", "latest"), offset)),
  /** Instead: the first record that is not older, ms since 1970. */
  timeMs: Schema.optional(offset)
})
export type ResetGroupBody = typeof ResetGroupBody.Type
