/**
 * How a node passes a request to the admin API on to another, and how it watches a client there.
 */
import * as Struct from "effect/Struct"
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import { TracedPacket } from "../admin/Trace.js"

export const adminChannel = "admin/2"

export const AdminRequest = Rpc.make("AdminRequest", {
  payload: {
    method: Schema.String,
    url: Schema.String,
    body: Schema.String,
    /** The `AdminCaller` whose rights hold on the node that answers; absent: a node asks for itself. */
    caller: Schema.optional(Schema.fromJsonString(Schema.Unknown)),
    traceparent: Schema.optional(Schema.String),
    /** The HTTP headers that qualify a change, such as `if-none-match`. Release 0.10.0 ignores them. */
    headers: Schema.optional(Schema.Record(Schema.String, Schema.String)),
    /** To be answered for the whole cluster. */
    isForwarded: Schema.optional(Schema.Boolean),
    /** The asking node can fetch a large or slow answer with `AdminAnswerPart`. */
    takesParts: Schema.optional(Schema.Boolean),
    /** The asking node also accepts parts of an answer whose size is not known yet. See `sizeBytes`. */
    takesStream: Schema.optional(Schema.Boolean),
    /** `body` continues the body with this id at the position `from`. Only the last part is a request to carry out. */
    bodyPart: Schema.optional(Schema.Struct({ id: Schema.String, from: Schema.Natural, isLast: Schema.Boolean }))
  },
  success: Schema.Struct({
    status: Schema.Int,
    body: Schema.String,
    /** The value of `staleHeader`. */
    stale: Schema.optional(Schema.String),
    /** If it is present, the answer must be fetched under this id, and the other fields mean nothing. */
    heldAs: Schema.optional(Schema.String)
  })
})

/** Fetches the bytes of a held answer from the position `from` on. The position `Number.MAX_SAFE_INTEGER` drops the answer. */
export const AdminAnswerPart = Rpc.make("AdminAnswerPart", {
  payload: { heldAs: Schema.String, from: Schema.Natural },
  success: Schema.Union([
    Schema.Literals(["pending", "unknown"]),
    Schema.Struct({
      status: Schema.Int,
      stale: Schema.optional(Schema.String),
      /** The size of the answer. With `takesStream`, it may be any position beyond this part until the last part is sent. */
      sizeBytes: Schema.Natural,
      bytes: Schema.Uint8Array
    })
  ])
})

export class AdminRpcs extends RpcGroup.make(AdminRequest, AdminAnswerPart) {}

export const traceChannel = "trace/1"

/** Begins or renews a watch, and takes what was recorded since the last poll. null: the node has too many watches. */
export const PollTrace = Rpc.make("PollTrace", {
  payload: { /** Unique in the cluster. */ watchId: Schema.String, clientId: Schema.String, isLast: Schema.Boolean },
  success: Schema.NullOr(
    Schema.fromJsonString(
      Schema.Struct({ packets: Schema.Array(TracedPacket.mapFields(Struct.omit(["nodeId"]))), missed: Schema.Int })
    )
  )
})

export class TraceRpcs extends RpcGroup.make(PollTrace) {}
