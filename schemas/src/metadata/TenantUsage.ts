/**
 * What a tenant uses: totals that only grow, and gauges of its present use.
 */
import * as Schema from "effect/Schema"
import * as Struct from "effect/Struct"
import { definitionKind } from "./Definition.js"

/** Bytes are those of payloads, and in Kafka those of whole batches. Refusals are those by the tenant's own quotas. */
export const UsageTotals = Schema.Struct({
  messagesIn: Schema.Number,
  bytesIn: Schema.Number,
  messagesOut: Schema.Number,
  bytesOut: Schema.Number,
  throttledPublishes: Schema.Number,
  refusedPublishes: Schema.Number,
  refusedConnections: Schema.Number,
  refusedSubscriptions: Schema.Number
})
export type UsageTotals = typeof UsageTotals.Type

export const totalNames = Struct.keys(UsageTotals.fields)

export const noTotals: UsageTotals = {
  messagesIn: 0,
  bytesIn: 0,
  messagesOut: 0,
  bytesOut: 0,
  throttledPublishes: 0,
  refusedPublishes: 0,
  refusedConnections: 0,
  refusedSubscriptions: 0
}

export const UsageGauges = Schema.Struct({
  connections: Schema.Number,
  subscriptions: Schema.Number,
  storedBytes: Schema.Number,
  publishMessagesPerSecond: Schema.Number,
  publishBytesPerSecond: Schema.Number
})
export type UsageGauges = typeof UsageGauges.Type

export const gaugeNames = Struct.keys(UsageGauges.fields)

export const noGauges: UsageGauges = {
  connections: 0,
  subscriptions: 0,
  storedBytes: 0,
  publishMessagesPerSecond: 0,
  publishBytesPerSecond: 0
}

/** The totals that one node has counted. `createdAtMs` tells the tenant from an earlier one of the same name. */
export const SavedUsage = Schema.Struct({
  tenant: Schema.String,
  createdAtMs: Schema.Int,
  nodeId: Schema.Int,
  totals: UsageTotals
})
export type SavedUsage = typeof SavedUsage.Type

/** In the tenant `default`, so that one command can save many tenants. The numbers of tenants and nodes limit these definitions. */
export const savedUsage = definitionKind("tenant-usage", SavedUsage, { countMax: 2 ** 31 - 1, lengthMax: 2 ** 31 - 1 })

export const savedUsageName = (tenant: string, nodeId: number): string => `${nodeId}/${tenant}`
