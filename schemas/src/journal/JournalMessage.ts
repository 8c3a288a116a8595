/**
 * What an owner and a replica send each other on the stream `journal/1`. The owner connects. A message is JSON, a `CompactMessage` or a `JournalEntry`.
 *
 *     hello -> position;  then, if the replica's log cannot be continued:  shards, if there are many;  copy -> have;  entries with index 0 -> stored, each;
 *     follow;  entries and commit -> synced
 *     at any time after position:  ping -> pong
 */
import * as Schema from "effect/Schema"
import { kind, orLaterKinds } from "../json/CheckedJson.js"
import { LogEnd, OpenOptions } from "./JournalState.js"

export { LogEnd }

export const journalChannel = "journal/1"

/** The recent epochs of a log, oldest first, each with the index at which it began. */
export type EpochStarts = ReadonlyArray<LogEnd>

export const Position = Schema.Struct({
  /** The epoch in which the journal was begun. Copies of different lineage have nothing in common. -1: the node has no copy. */
  lineage: Schema.Number,
  /** Its shards and its log have no gap: it may become the owner. */
  isWhole: Schema.Boolean,
  /** It has acknowledged nothing beyond this. Absent: it cannot know, since its disk was lost. */
  end: Schema.optional(LogEnd),
  epochs: Schema.Array(LogEnd),
  /** The last entry that a whole replica has applied, and so knows to be committed. Absent if the replica is not whole. */
  applied: Schema.optional(LogEnd)
})
export type Position = typeof Position.Type

/** The primary has the records before `endOffset` only in the shared tier. A replica that can read them there does not copy them. */
const TieredPrefix = Schema.Struct({
  endOffset: Schema.Number,
  isEncrypted: Schema.Boolean,
  probe: Schema.optional(Schema.Struct({ object: Schema.String, sizeBytes: Schema.Number }))
})

const ShardState = Schema.Struct({
  key: Schema.String,
  /** The index of the entry that created it. It tells a shard from an earlier one of its name. */
  born: Schema.Number,
  options: OpenOptions,
  end: Schema.Number,
  tiered: Schema.optional(TieredPrefix)
})
export type ShardState<Options = OpenOptions> = Omit<typeof ShardState.Type, "options"> & { readonly options: Options }

/** The primary has no records before `start`, and has compacted those before `compacted`. */
const CleanedShard = Schema.Struct({ key: Schema.String, born: Schema.Number, start: Schema.Number, compacted: Schema.Number })
export type CleanedShard = typeof CleanedShard.Type

/**
 * Every node has these abilities, so this release does not read them. It still announces them, because a node of 0.10.0 falls back to an
 * older protocol without them.
 */
export const ownerAbilities = { knowsCleaned: true, readsCompact: true, readsRoom: true } as const
export const replicaAbilities = {
  knowsCleaned: true,
  repeatsCommits: true,
  readsCompact: true,
  answersPings: true,
  takesShards: true
} as const

const Ability = Schema.optional(Schema.Boolean)

export const OwnerMessage = orLaterKinds(
  Schema.Union([
    /** No connected replica needs the entries up to `floor`. `index` is -1 while the owner reaches no majority. */
    kind("commit", { index: Schema.Number, floor: Schema.Number }),
    /** From now on the replica refuses older epochs. */
    kind("hello", {
      groupId: Schema.Number,
      epoch: Schema.Number,
      knowsCleaned: Ability,
      readsCompact: Ability,
      readsRoom: Ability
    }),
    /** The first shards of the next `copy` or `volatile`. It is not answered. */
    kind("shards", { shards: Schema.Array(ShardState) }),
    kind("copy", { lineage: Schema.Number, shards: Schema.Array(ShardState) }),
    /** Entries come from `after` on. After a copy the replica is whole once it has synced up to `wholeAt`. */
    kind("follow", { after: LogEnd, wholeAt: Schema.optional(Schema.Number) }),
    /** The shards that the primary has cleaned further. It is not answered. */
    kind("cleaned", { shards: Schema.Array(CleanedShard) }),
    /** The shards of engine memory, for the next owner. Continued as `copy` is. */
    kind("volatile", { shards: Schema.Array(ShardState) }),
    /** Asks whether the replica still follows this epoch. */
    kind("ping", { number: Schema.Number })
  ])
)
export type OwnerMessage = typeof OwnerMessage.Type

export const ReplicaMessage = orLaterKinds(
  Schema.Union([
    /** `canOwn`: its disk takes writes, and its node serves clients. */
    kind("synced", { index: Schema.Number, isWhole: Schema.Boolean, canOwn: Schema.Boolean }),
    kind("position", {
      position: Position,
      knowsCleaned: Ability,
      repeatsCommits: Ability,
      readsCompact: Ability,
      answersPings: Ability,
      takesShards: Ability,
      /** Its node is set to share one copy in the tier with the other replicas. */
      sharesTier: Schema.optional(Schema.Boolean)
    }),
    kind("pong", { number: Schema.Number }),
    /** What publishers may still write to its disk; absent: plenty. `isExhausted`: the disk's reserve is used up too. */
    kind("room", { bytes: Schema.optional(Schema.Number), isExhausted: Schema.Boolean }),
    /** Instead of `position`: the metadata name a later epoch. */
    kind("superseded", {}),
    /** Where its copy of each shard ends. */
    kind("have", { ends: Schema.Array(Schema.Number) }),
    kind("stored", {})
  ])
)
export type ReplicaMessage = typeof ReplicaMessage.Type
