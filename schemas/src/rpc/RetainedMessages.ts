/**
 * The messages of the stream `retained/1`. A shard group calls every group that may own retained messages.
 *
 * A frame is the length of a `RetainedHeader` as a 32-bit integer, that header in JSON, and for `write`, `merge` and `page` a record batch.
 * Unknown kinds and fields are ignored. The host ends the link if a `write` or `merge` names another layout than its own.
 */
import * as Schema from "effect/Schema"
import { kind, orLaterKinds } from "../json/CheckedJson.js"

export const retainedChannel = "retained/1"

const Int = Schema.Number
const Text = Schema.String

/** Request number, tenant, filter, the lowest order key that is wanted, and the `version` of the previous page or "". */
export const RetainedRead = Schema.Tuple([Int, Text, Text, Int, Text])
export type RetainedRead = typeof RetainedRead.Type

export const RetainedHeader = orLaterKinds(
  Schema.Union([
    /** From the host, at first and after each change. `isHandedOver`: the owners in this layout have all that the host stores. `isDropping`: it now drops what it does not hold. */
    kind("state", { start: Text, layout: Text, isHandedOver: Schema.Boolean, isDropping: Schema.Boolean }),
    /** Publishes that the group `groupId` accepted `waitedMs` ago. They replace what the host has, unless it knows that to be published later. */
    kind("write", {
      number: Int,
      tenant: Text,
      layout: Text,
      groupId: Int,
      waitedMs: Int,
      /** Always true. Release 0.10.0 uses `tooLarge` in its answer only if this is set. */
      readsTooLarge: Schema.optional(Schema.Boolean),
      /** Always true. Release 0.10.0 refuses a removal only if this is set. */
      readsRefusedRemovals: Schema.optional(Schema.Boolean)
    }),
    /** Messages and removals that another group stored. The newer one of a topic stays. */
    kind("merge", { number: Int, tenant: Text, layout: Text }),
    /** The batch is durable, except for the records at the indexes `refused`, which are over a limit. With `failure`, the disk did not take it. */
    kind("written", {
      number: Int,
      refused: Schema.optional(Schema.Array(Int)),
      /** The indexes of further records that are not stored, because they exceed the engine's limit. */
      tooLarge: Schema.optional(Schema.Array(Int)),
      failure: Schema.optional(Schema.Struct({ reason: Schema.Literals(["full", "io"]), message: Text }))
    }),
    /** While the host is still searching, it may answer with a `page` that has no batch, and the caller asks again. Release 0.10.0 does that only with `mayPostpone`, which is always true. */
    kind("read", { reads: Schema.Array(RetainedRead), mayPostpone: Schema.optional(Schema.Boolean) }),
    /** Answers the reads that found nothing. */
    kind("none", { numbers: Schema.Array(Int) }),
    /** Answers one read. `version` keeps messages that are published after the first page out of later pages. */
    kind("page", { number: Int, version: Text, hasMore: Schema.Boolean })
  ])
)
export type RetainedHeader = typeof RetainedHeader.Type
