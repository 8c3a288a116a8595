/**
 * A durable part of a virtual host: an exchange, a queue, a binding, or a policy for them, of its users or of who runs the broker.
 *
 * `arguments` and `definition` are field tables [AMQP 4.2.5.5] as bytes in base64, because the type of each value counts; an empty one is
 * an empty text.
 */
import * as Schema from "effect/Schema"
import { ExternalIdentity } from "./ExternalIdentity.js"

/** A client on whose rights a binding or a delayed message depends. */
export const Binder = Schema.Struct({
  /** Absent for an anonymous client. */
  user: Schema.optional(Schema.String),
  clientId: Schema.String,
  external: Schema.optional(ExternalIdentity)
})
export type Binder = typeof Binder.Type

const kind = <Kind extends string>(name: Kind) => Schema.Literal(name)

/** The sequence of the event that created the exchange or queue. It is absent before release 0.7.1, and for a queue with a placement. */
const id = Schema.optional(Schema.Int)

export const AmqpExchange = Schema.Struct({
  kind: kind("exchange"),
  name: Schema.String,
  type: Schema.String,
  autoDelete: Schema.Boolean,
  internal: Schema.Boolean,
  arguments: Schema.String,
  id
})
export const AmqpQueue = Schema.Struct({
  kind: kind("queue"),
  name: Schema.String,
  autoDelete: Schema.Boolean,
  arguments: Schema.String,
  /** Its shard group, and an id that no other queue has. Absent: it is in the group of its virtual host. */
  placement: Schema.optional(Schema.Struct({ group: Schema.Int, id: Schema.String })),
  id
})
export const AmqpBinding = Schema.Struct({
  kind: kind("binding"),
  source: Schema.String,
  destinationKind: Schema.Literals(["queue", "exchange"]),
  destination: Schema.String,
  routingKey: Schema.String,
  arguments: Schema.String,
  /** Of a binding of `amq.topic`: the clients on whose rights it depends. */
  binders: Schema.optional(Schema.Array(Binder))
})
const policyFields = {
  name: Schema.String,
  pattern: Schema.String,
  appliesTo: Schema.Literals(["all", "exchanges", "queues", "classic_queues", "quorum_queues", "streams"]),
  priority: Schema.Int,
  definition: Schema.String
}
export const AmqpPolicy = Schema.Struct({ kind: kind("policy"), ...policyFields })
/** It caps what arguments and policies say. */
export const AmqpOperatorPolicy = Schema.Struct({ kind: kind("operator-policy"), ...policyFields })

export const AmqpDefinition = Schema.Union([AmqpExchange, AmqpQueue, AmqpBinding, AmqpPolicy, AmqpOperatorPolicy])
export type AmqpDefinition = typeof AmqpDefinition.Type

/** Distinguishes an exchange or queue from every other one of its name. It is empty for an object that has no id. */
export const amqpIdOf = (object: object | undefined): string => {
  const { id, placement } = (object ?? {}) as Pick<typeof AmqpQueue.Type, "id" | "placement">
  return placement?.id ?? String(id ?? "")
}

/** What names it within its tenant. */
export const amqpDefinitionKey = (definition: AmqpDefinition): string => {
  if (definition.kind !== "binding") return `${definition.kind}/${definition.name}`
  const { arguments: given, destination, destinationKind, routingKey, source } = definition
  return `binding/${JSON.stringify([source, destinationKind, destination, routingKey, given])}`
}
