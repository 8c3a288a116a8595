/**
 * What a consumer group is asked and answers, without the versions of the protocol. Errors have the names of `codec/ErrorCode`.
 */
import type { StoredGroup } from "./GroupRecords.js"

export type GroupError =
  | "coordinatorNotAvailable"
  | "fencedInstanceId"
  | "fencedMemberEpoch"
  | "groupIdNotFound"
  | "groupMaxSizeReached"
  | "illegalGeneration"
  | "inconsistentGroupProtocol"
  | "invalidCommitOffsetSize"
  | "invalidGroupId"
  | "invalidRequest"
  | "invalidSessionTimeout"
  | "memberIdRequired"
  | "rebalanceInProgress"
  | "staleMemberEpoch"
  | "unknownMemberId"
  | "unreleasedInstanceId"
  | "unsupportedAssignor"

/** Handed through: the group never calls one, its outputs name it. */
export type Answer<Result> = (result: Result) => void

/** A way of assigning that a member offers, with what it says of itself there. */
export interface MemberProtocol {
  readonly name: string
  readonly metadata: Buffer
}

/** Who speaks. */
export interface MemberIdentity {
  /** Empty where it has none yet. */
  readonly memberId: string
  /** Of a static member. */
  readonly instanceId: string | undefined
}

export interface JoinRequest extends MemberIdentity {
  readonly clientId: string
  readonly clientHost: string
  readonly sessionTimeoutMs: number
  readonly rebalanceTimeoutMs: number
  readonly protocolType: string
  readonly protocols: ReadonlyArray<MemberProtocol>
  /** The id that it is given where it has none. */
  readonly newMemberId: string
  /** It can be told an id first and join with that. */
  readonly takesMemberId: boolean
  /** Its leader can be told not to assign. */
  readonly canSkipAssignment: boolean
}

export interface JoinedMember {
  readonly memberId: string
  readonly instanceId: string | undefined
  readonly metadata: Buffer
}

export interface JoinResult {
  readonly error: GroupError | undefined
  readonly memberId: string
  readonly generation: number
  readonly protocolType: string | undefined
  readonly protocolName: string | undefined
  readonly leaderId: string
  readonly skipAssignment: boolean
  /** For the leader, who assigns. */
  readonly members: ReadonlyArray<JoinedMember>
  /** Names the limit that has refused the member, for the log. */
  readonly limit?: string | undefined
}

export interface SyncRequest extends MemberIdentity {
  readonly generation: number
  readonly protocolType: string | undefined
  readonly protocolName: string | undefined
  /** By member id; only the leader has any. */
  readonly assignments: ReadonlyMap<string, Buffer>
}

export interface SyncResult {
  readonly error: GroupError | undefined
  readonly protocolType: string | undefined
  readonly protocolName: string | undefined
  readonly assignment: Buffer
}

export const noBytes = Buffer.alloc(0)

export const joinRefused = (error: GroupError, memberId: string): JoinResult => ({
  error,
  memberId,
  generation: -1,
  protocolType: undefined,
  protocolName: undefined,
  leaderId: "",
  skipAssignment: false,
  members: []
})

export const syncRefused = (error: GroupError): SyncResult => ({
  error,
  protocolType: undefined,
  protocolName: undefined,
  assignment: noBytes
})

export type GroupState = "empty" | "preparing" | "completing" | "stable"

/** What a store was for; given back to `stored`. */
export type StorePurpose =
  | { readonly kind: "state" }
  | { readonly kind: "assignment"; readonly generation: number; readonly assignments: ReadonlyMap<string, Buffer> }
  | { readonly kind: "replacement"; readonly answer: Answer<JoinResult>; readonly result: JoinResult }

export type GroupOutput =
  | { readonly kind: "joined"; readonly answer: Answer<JoinResult>; readonly result: JoinResult }
  | { readonly kind: "synced"; readonly answer: Answer<SyncResult>; readonly result: SyncResult }
  | { readonly kind: "store"; readonly group: StoredGroup; readonly purpose: StorePurpose }
