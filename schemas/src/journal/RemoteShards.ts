/**
 * What a group's primary and an owner on another node send each other on the channel `shards/1`. The primary connects. A message is JSON, or a
 * `JournalEntry`. One link is one activation of the group.
 *
 *     probe -> probed
 *     offer -> serving;  entries -> progress;  call -> answer;  leave
 *
 * The owner's entries carry its operations, which both sides number from 1. An entry of the primary carries the batches of the answer that follows it.
 */
import * as Schema from "effect/Schema"
import { kind, orLaterKinds, SentNumber } from "../json/CheckedJson.js"
import { OpenOptions } from "./JournalState.js"

export const remoteShardsChannel = "shards/1"

export const Failure = Schema.Struct({
  reason: Schema.String,
  message: Schema.String,
  /** The write may turn out to be stored. */
  isOutcomeUnknown: Schema.optional(Schema.Boolean),
  /** The primary's disk takes no more writes. */
  isDeviceFault: Schema.optional(Schema.Boolean)
})
export type Failure = typeof Failure.Type

/** What the primary's engines change by themselves. */
export const RemoteShardState = Schema.Struct({
  key: Schema.String,
  start: Schema.Number,
  committed: Schema.Number,
  localStart: Schema.Number,
  tieredEnd: Schema.Number,
  tieredTimestampMsMax: Schema.optional(Schema.Number),
  sizeBytes: SentNumber
})
export type RemoteShardState = typeof RemoteShardState.Type

export const Offer = kind("offer", {
  groupId: Schema.Number,
  epoch: Schema.Number,
  engines: Schema.Array(
    Schema.Struct({ name: Schema.String, batchBytesMax: Schema.optional(Schema.Number), hasTier: Schema.Boolean })
  ),
  /** Of all shards. */
  keys: Schema.Array(Schema.String),
  /** Always true. An owner of 0.10.0 sends the call `barrier` only if this is set. */
  hasReadBarrier: Schema.optional(Schema.Boolean)
})
export type Offer = typeof Offer.Type

export const Progress = kind("progress", {
  /** The numbers of finished operations. Those of one shard finish in their order, and an append fails if the one before it did. */
  outcomes: Schema.Array(Schema.Union([Schema.Number, Schema.Struct({ number: Schema.Number, ...Failure.fields })])),
  shards: Schema.Array(RemoteShardState),
  /** By engine: why it takes no writes. */
  faults: Schema.Record(Schema.String, Schema.UndefinedOr(Failure)),
  isCongested: Schema.Boolean,
  /** What publishers may still write to the disks of the group; absent: plenty. */
  roomBytes: Schema.optional(Schema.Number)
})
export type Progress = typeof Progress.Type

export const PrimaryMessage = orLaterKinds(
  Schema.Union([
    Progress,
    kind("answer", {
      id: Schema.Number,
      value: Schema.optional(Schema.Union([Schema.Number, RemoteShardState, Schema.Null])),
      failure: Schema.optional(Failure)
    }),
    /** Whether the node could own the group. */
    kind("probe", { groupId: Schema.Number }),
    Offer,
    /** The owner stores what its controllers know, and ends the link. */
    kind("leave", {})
  ])
)
export type PrimaryMessage = typeof PrimaryMessage.Type

const Call = Schema.Union([
  /** Answers the next offset, or a `RemoteShardState` if the offset is out of range. */
  Schema.Struct({
    of: Schema.Literal("read"),
    key: Schema.String,
    offset: SentNumber,
    bytesMax: SentNumber,
    keyPatterns: Schema.optional(Schema.Array(Schema.String))
  }),
  /** Answers a `RemoteShardState`. */
  Schema.Struct({ of: Schema.Literal("open"), key: Schema.String, options: OpenOptions }),
  Schema.Struct({ of: Schema.Literal("find"), key: Schema.String, timestampMs: SentNumber }),
  Schema.Struct({ of: Schema.Literal("clean"), engine: Schema.String }),
  /** Answers 1 if a majority of the replicas still follows the epoch, and 0 if that cannot be shown. */
  Schema.Struct({ of: Schema.Literal("barrier") })
])
export type Call = typeof Call.Type

/** `failed`: it could, but the group has failed there a moment ago. */
const Readiness = Schema.Literals(["ready", "failed", "unable"])
export type Readiness = typeof Readiness.Type

export const RemoteOwnerMessage = orLaterKinds(
  Schema.Union([
    kind("call", { id: Schema.Number, call: orLaterKinds(Call, "of") }),
    kind("probed", { readiness: Readiness }),
    kind("serving", {})
  ])
)
export type RemoteOwnerMessage = typeof RemoteOwnerMessage.Type
