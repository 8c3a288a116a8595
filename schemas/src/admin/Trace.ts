/**
 * `GET /api/v1/trace`: the packets of one client, as one line of JSON for each `TraceLine`.
 */
import * as Schema from "effect/Schema"

export const traceSecondsMax = 600

export const TracedPacket = Schema.Struct({
  atMs: Schema.Number,
  nodeId: Schema.Number,
  protocol: Schema.Literals(["mqtt", "kafka", "amqp"]),
  /** `in`: from the client. */
  direction: Schema.Literals(["in", "out"]),
  /** With the port, which tells connections apart. */
  address: Schema.String,
  sizeBytes: Schema.Number,
  type: Schema.String,
  fields: Schema.optionalKey(Schema.Unknown)
})
export type TracedPacket = typeof TracedPacket.Type

export const TraceLine = Schema.Union([
  /** The first line: these nodes record from now on. */
  Schema.Struct({ event: Schema.Literal("started"), nodeIds: Schema.Array(Schema.Number) }),
  Schema.Struct({ event: Schema.Literal("packet"), ...TracedPacket.fields }),
  /** The client was faster than the trace. */
  Schema.Struct({ event: Schema.Literal("missed"), nodeId: Schema.Number, count: Schema.Number }),
  Schema.Struct({ event: Schema.Literal("unreachable"), nodeId: Schema.Number }),
  /** The last line: the time is over. */
  Schema.Struct({ event: Schema.Literal("ended") })
])
export type TraceLine = typeof TraceLine.Type
