/**
 * The calls with which nodes hold each tenant to its quotas for the whole cluster.
 *
 * Frozen as version 1, as `MetadataRpcs` is.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import { UsageGauges, UsageTotals } from "../metadata/TenantUsage.js"

/** One tenant's usage on the calling node. Every node sends it to all others, so its keys are short on the wire. */
export const UsageReport = Schema.Struct({
  tenant: Schema.String,
  createdAtMs: Schema.Int,
  gauges: UsageGauges.pipe(
    Schema.encodeKeys({
      connections: "c",
      subscriptions: "s",
      storedBytes: "d",
      publishMessagesPerSecond: "m",
      publishBytesPerSecond: "b"
    })
  ),
  totals: UsageTotals.pipe(
    Schema.encodeKeys({
      messagesIn: "m",
      bytesIn: "b",
      messagesOut: "M",
      bytesOut: "B",
      throttledPublishes: "t",
      refusedPublishes: "p",
      refusedConnections: "c",
      refusedSubscriptions: "s"
    })
  ),
  /** What the node has taken from the tenant's rates since its previous report. */
  takenMessages: Schema.Number,
  takenBytes: Schema.Number
}).pipe(Schema.encodeKeys({ tenant: "n", createdAtMs: "a", gauges: "g", totals: "t", takenMessages: "m", takenBytes: "b" }))
export type UsageReport = typeof UsageReport.Type

/** `incarnation` changes with each start of the caller. Answers false if the called node does not know all of the tenants. */
export const ReportUsage = Rpc.make("ReportUsage", {
  payload: { incarnation: Schema.String, reports: Schema.Array(UsageReport) },
  success: Schema.Boolean
})

/** Asks the tenant's keeper for `wanted` more connections than the `connections` that the caller has. Answers how many it may admit. */
export const ClaimConnections = Rpc.make("ClaimConnections", {
  payload: { tenant: Schema.String, connections: Schema.Int, wanted: Schema.Int, connectionsMax: Schema.Int },
  success: Schema.Int
})

export const usageChannel = "usage/1"

export class UsageRpcs extends RpcGroup.make(ReportUsage, ClaimConnections) {}
