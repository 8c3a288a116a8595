/**
 * What a member of a Raft group reports about itself and, if it leads, about its followers.
 */
import type { Membership } from "@effectmq/schemas/raft/Membership"

export type RaftRole = "follower" | "preCandidate" | "candidate" | "leader" | "learner"

/** What a leader knows of another member. */
export interface FollowerStatus {
  readonly nodeId: number
  readonly matchIndex: number
  /** `probe`: looking for where the logs part; `replicate`: entries flow; `snapshot`: a snapshot is on its way. */
  readonly state: "probe" | "replicate" | "snapshot"
  /** Ms since it was heard of last. */
  readonly silentMs: number
}

export interface RaftStatus {
  readonly nodeId: number
  readonly role: RaftRole
  readonly term: number
  /** 0 where none is known. */
  readonly leaderId: number
  readonly firstIndex: number
  readonly lastIndex: number
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly snapshotIndex: number
  readonly membership: Membership
  /** The index of the entry or snapshot that has this membership. It may not be committed yet. */
  readonly membershipIndex: number
  /** Only where this member leads. */
  readonly followers: ReadonlyArray<FollowerStatus>
  /** Why this member takes part no more; undefined while it does. */
  readonly fenced: string | undefined
  /** Its log has no space left: it stands still until there is some, and does not lead. Undefined where there is. */
  readonly noSpace: string | undefined
}
