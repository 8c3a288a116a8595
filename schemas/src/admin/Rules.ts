/**
 * `/api/v1/rules` and `/api/v1/connectors`.
 */
import * as Schema from "effect/Schema"
import { ConnectorOptions } from "../metadata/Connector.js"
import { type RuleAction, ruleFields } from "../metadata/Rule.js"

const count = Schema.Int.check(Schema.isGreaterThanOrEqualTo(0))

/** Where the partitions of a stored topic are first read. Given for one that exists, it starts anew there. */
export const StartAt = Schema.Union([
  Schema.Literals(["earliest", "latest"]),
  Schema.Struct({ offset: count }),
  Schema.Struct({ timeMs: count })
])
export type StartAt = typeof StartAt.Type

const start = Schema.optional(StartAt)

/** Counted since each node started, and summed over the nodes that answer. */
export const JobStatus = Schema.Struct({
  /** Messages that it was given. */
  received: Schema.Int,
  /** Those that a rule had no output for. */
  filtered: Schema.Int,
  /** Messages that a destination has taken. */
  sent: Schema.Int,
  failed: Schema.Int,
  deadLetters: Schema.Int,
  /** Offsets that retention removed before they were read. */
  skipped: Schema.Int,
  /** Offsets that are still to be read. */
  lag: Schema.Int,
  /** Set if a partition is not open or is out of reach. The true lag may then be higher. */
  isLagPartial: Schema.optional(Schema.Literal(true)),
  /** Why it is retrying now, or cannot work. */
  problem: Schema.optional(Schema.String),
  /** The mirror whose source runs the same job. The job reads that mirror's topics only after its promotion. */
  waitsForMirror: Schema.optional(Schema.String),
  /** Newest first. */
  errors: Schema.Array(Schema.Struct({ atMs: Schema.Int, message: Schema.String, count: Schema.Int }))
})
export type JobStatus = typeof JobStatus.Type

export const PutRuleBody = Schema.Struct({ ...ruleFields, start })
export type PutRuleBody = typeof PutRuleBody.Type

export const RuleView = Schema.Struct({ name: Schema.String, ...ruleFields, status: JobStatus })
export type RuleView = typeof RuleView.Type

export const PutConnectorBody = Schema.Union([
  ...ConnectorOptions.members.map((type) => Schema.Struct({ ...type.fields, start }))
]) as unknown as Schema.Codec<ConnectorOptions & { readonly start?: StartAt | undefined }>

/** Secrets in `options` are replaced by `***`. */
export const ConnectorView = Schema.Struct({
  name: Schema.String,
  /** In words. */
  source: Schema.String,
  target: Schema.String,
  options: ConnectorOptions,
  /** A restore has paused the connector, and the operator has not resumed it yet. */
  isPausedByRestore: Schema.optional(Schema.Literal(true)),
  status: JobStatus
})
export type ConnectorView = typeof ConnectorView.Type

/** The offsets of one partition of a connector's dead-letter topic. */
export const ResendBody = Schema.Struct({ partition: count, fromOffset: Schema.optional(count), beforeOffset: count })
export type ResendBody = typeof ResendBody.Type

export const Resent = Schema.Struct({
  sent: Schema.Int,
  /** These were rejected again, and are new dead letters. */
  rejected: Schema.Int,
  /** These belong to another job, and stay in the topic. */
  kept: Schema.Int,
  /** These are the connector's own, but cannot be sent, and stay in the topic. If there are any, the answer is the refusal `NotAllSent`. */
  skipped: Schema.Int,
  /** A request works for a few seconds. Until this is `beforeOffset`, the next one continues here. */
  nextOffset: Schema.Int
})
export type Resent = typeof Resent.Type

export const TryRuleBody = Schema.Struct({
  /** A stored rule, or else `sql` and `actions`. */
  rule: Schema.optional(Schema.String),
  sql: Schema.optional(Schema.String),
  actions: Schema.optional(ruleFields.actions),
  /** Absent: one that FROM matches. */
  topic: Schema.optional(Schema.String),
  /** Of an event: its fields as JSON. */
  payload: Schema.optional(Schema.String),
  payloadBase64: Schema.optional(Schema.String),
  clientId: Schema.optional(Schema.String),
  username: Schema.optional(Schema.String),
  headers: Schema.optional(Schema.Record(Schema.String, Schema.String))
})
export type TryRuleBody = typeof TryRuleBody.Type

export const RuleTrial = Schema.Struct({
  outputs: Schema.Array(
    Schema.Struct({
      /** The selected fields as JSON. */
      json: Schema.String,
      messages: Schema.Array(Schema.Struct({ destination: Schema.String, payloadBase64: Schema.String }))
    })
  ),
  /** Why there is no output. */
  reason: Schema.optional(Schema.String)
})
export type RuleTrial = typeof RuleTrial.Type

export const actionInWords = (action: RuleAction): string => {
  const name =
    "topic" in action
      ? action.topic
      : "queue" in action
        ? action.queue
        : "exchange" in action
          ? action.exchange
          : action.connector
  return `${action.to} ${name}`
}
