/**
 * `/api/v1/amqp`: queues, exchanges, bindings and policies of a tenant's virtual host, and the import of a RabbitMQ definitions file.
 */
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"

/** Arguments as JSON: whole numbers are integers on the wire. */
export const AmqpArguments = Schema.Record(Schema.String, Schema.Unknown)
const given = AmqpArguments.pipe(Schema.withDecodingDefaultType(Effect.sync(() => ({}))))
const flag = (fallback: boolean) => Schema.Boolean.pipe(Schema.withDecodingDefaultType(Effect.succeed(fallback)))

export const AmqpQueueSummary = Schema.Struct({
  name: Schema.String,
  kind: Schema.String,
  durable: Schema.Boolean,
  exclusive: Schema.Boolean,
  autoDelete: Schema.Boolean,
  arguments: AmqpArguments,
  /** Wait for a consumer. The three counts are absent while the queue is not open, or is out of reach. */
  ready: Schema.optional(Schema.Number),
  /** Held by consumers. */
  unacknowledged: Schema.optional(Schema.Number),
  consumers: Schema.optional(Schema.Number)
})
export type AmqpQueueSummary = typeof AmqpQueueSummary.Type
export const AmqpQueueList = Schema.Array(AmqpQueueSummary)
export const PutAmqpQueueBody = Schema.Struct({ durable: flag(true), autoDelete: flag(false), arguments: given })
export const AmqpCount = Schema.Struct({
  messages: Schema.Number,
  /** Set if the queue was deleted while it was out of reach, so that its messages could not be counted. */
  isUncounted: Schema.optional(Schema.Literal(true))
})

export const AmqpExchangeSummary = Schema.Struct({
  name: Schema.String,
  type: Schema.String,
  durable: Schema.Boolean,
  autoDelete: Schema.Boolean,
  internal: Schema.Boolean,
  arguments: AmqpArguments
})
export type AmqpExchangeSummary = typeof AmqpExchangeSummary.Type
export const AmqpExchangeList = Schema.Array(AmqpExchangeSummary)
export const PutAmqpExchangeBody = Schema.Struct({
  type: Schema.String.pipe(Schema.withDecodingDefaultType(Effect.succeed("direct"))),
  durable: flag(true),
  autoDelete: flag(false),
  internal: flag(false),
  arguments: given
})

export const AmqpBindingBody = Schema.Struct({
  source: Schema.String,
  destination: Schema.String,
  destinationKind: Schema.Literals(["queue", "exchange"]).pipe(Schema.withDecodingDefaultType(Effect.succeed("queue"))),
  routingKey: Schema.String.pipe(Schema.withDecodingDefaultType(Effect.succeed(""))),
  arguments: given
})
export type AmqpBindingBody = typeof AmqpBindingBody.Type
export const AmqpBindingList = Schema.Array(
  Schema.Struct({
    ...AmqpBindingBody.fields,
    /** It is present while a binding of `amq.topic` routes nothing, because the ACL forbids its topics to its creators. */
    isSuspended: Schema.optional(Schema.Boolean)
  })
)

export const AmqpPolicyTarget = Schema.Literals(["all", "exchanges", "queues", "classic_queues", "quorum_queues", "streams"])
export const PutAmqpPolicyBody = Schema.Struct({
  /** A regular expression that finds names. */
  pattern: Schema.String,
  appliesTo: AmqpPolicyTarget.pipe(Schema.withDecodingDefaultType(Effect.succeed("all"))),
  priority: Schema.Int.pipe(Schema.withDecodingDefaultType(Effect.succeed(0))),
  definition: AmqpArguments
})
export const AmqpPolicySummary = Schema.Struct({ name: Schema.String, ...PutAmqpPolicyBody.fields })
export const AmqpPolicyList = Schema.Array(AmqpPolicySummary)

/** What an import did: how many of each kind, and what cannot act here, each with its reason. */
export const AmqpImportReport = Schema.Struct({
  imported: Schema.Record(Schema.String, Schema.Number),
  skipped: Schema.Array(Schema.String),
  /** The lines of `skipped` about entries that were imported, but do not act as they did in RabbitMQ. Absent if there are none. */
  warnings: Schema.optional(Schema.Array(Schema.String)),
  /** The lines of `skipped` about entries that the broker tried to import, and could not. Absent if there are none. */
  failed: Schema.optional(Schema.Array(Schema.String))
})
export type AmqpImportReport = typeof AmqpImportReport.Type
