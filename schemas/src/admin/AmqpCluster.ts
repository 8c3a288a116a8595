/**
 * What RabbitMQ's HTTP API needs of `/api/v1` beside queues and users: virtual hosts with limits, nodes, global parameters and shovels.
 */
import { NonNegativeInt } from "../json/fields.js"
import * as Schema from "effect/Schema"
import { QueueType } from "../metadata/Tenant.js"
import { AmqpArguments } from "./Amqp.js"
import { MemoryByPart } from "./Memory.js"

const optionalNumber = Schema.optional(Schema.Number)

export const AmqpHostSummary = Schema.Struct({
  tenant: Schema.String,
  defaultQueueType: QueueType,
  connectionsMax: optionalNumber,
  queuesMax: optionalNumber
})
export type AmqpHostSummary = typeof AmqpHostSummary.Type

/** An absent limit stays, and null removes it. */
const limitChange = Schema.optional(Schema.NullOr(NonNegativeInt))

export const PatchAmqpHostLimitsBody = Schema.Struct({ queuesMax: limitChange })
export const PatchAmqpUserLimitsBody = Schema.Struct({ connectionsMax: limitChange, channelsMax: limitChange })

/** What every caller may know. */
export const AmqpOverview = Schema.Struct({
  clusterName: Schema.String,
  clusterId: Schema.String,
  /** The name of the node that answers. */
  node: Schema.String,
  /** Those stored for the caller. */
  tags: Schema.Array(Schema.String)
})
export type AmqpOverview = typeof AmqpOverview.Type

const Churn = Schema.Struct({
  connectionsOpened: Schema.Number,
  connectionsClosed: Schema.Number,
  channelsOpened: Schema.Number,
  channelsClosed: Schema.Number,
  queuesDeclared: Schema.Number,
  queuesCreated: Schema.Number,
  queuesDeleted: Schema.Number,
  confirmed: Schema.Number,
  unroutableDropped: Schema.Number,
  unroutableReturned: Schema.Number
})
export type AmqpChurn = typeof Churn.Type

export const AmqpNodeSummary = Schema.Struct({
  nodeId: Schema.Int,
  /** Open connections of all protocols. */
  connections: Schema.Number,
  connectionsMax: Schema.Number,
  /** Resident memory at which publishers are blocked. */
  memoryAlarmBytes: optionalNumber,
  memoryByPart: Schema.optional(MemoryByPart),
  diskFreeBytes: optionalNumber,
  /** Since the node started. */
  totals: Churn,
  /** Per second, since an earlier request; 0 at the first. */
  rates: Churn
})
export type AmqpNodeSummary = typeof AmqpNodeSummary.Type

export const AmqpCertificate = Schema.Struct({
  /** The key that names its file. */
  setting: Schema.String,
  /** When the first certificate in the file expires; null if the file cannot be read. */
  expiresAtMs: Schema.NullOr(Schema.Number)
})
export type AmqpCertificate = typeof AmqpCertificate.Type

export const PutAmqpParameterBody = Schema.Struct({ value: Schema.optionalKey(Schema.Unknown) })
export const AmqpParameter = Schema.Struct({ name: Schema.String, value: Schema.optionalKey(Schema.Unknown) })
export type AmqpParameter = typeof AmqpParameter.Type

/** The value has RabbitMQ's keys, such as `src-queue`. */
export const PutAmqpShovelBody = Schema.Struct({ value: AmqpArguments })

export const AmqpShovel = Schema.Struct({
  tenant: Schema.String,
  name: Schema.String,
  /** Only administrators of the cluster get the logins and queries of its URIs. */
  value: AmqpArguments,
  /** It runs in the tenant of its local ends. */
  connector: Schema.Struct({ tenant: Schema.String, name: Schema.String })
})
export type AmqpShovel = typeof AmqpShovel.Type
