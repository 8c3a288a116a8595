/**
 * `POST /api/v1/routing/try`: where a message would go, and what would stop it. It is put together from `GET /subscribers` and
 * `GET /rocketmq-groups` of all nodes, and `GET /amqp/routing` of the node that has the virtual host.
 */
import { NonNegativeInt } from "../json/fields.js"
import * as Schema from "effect/Schema"
import { contentFields } from "./Records.js"

const optional = Schema.optional
const name = Schema.String.check(Schema.isMaxLength(1024))

/** As in `POST /acl/try`. */
const publisherFields = {
  user: optional(name),
  groups: optional(Schema.Array(name).check(Schema.isMaxLength(100))),
  clientId: optional(name),
  address: optional(name)
}

export const TrialPublisher = Schema.Struct({
  ...publisherFields,
  /** A rule: without a user it has all rights, and with one it is never a superuser. */
  isRule: optional(Schema.Boolean)
})
export type TrialPublisher = typeof TrialPublisher.Type

/** Without a payload, what depends on it is reported as `unknown`. */
export const TryRouteBody = Schema.Struct({
  protocol: Schema.Literals(["mqtt", "kafka", "amqp", "rocketmq"]),
  /** The MQTT, Kafka or RocketMQ topic, or the exchange. */
  destination: Schema.String.check(Schema.isMaxLength(65_535)),
  /** The key of the record, or the routing key. */
  key: optional(name),
  retain: optional(Schema.Boolean),
  ...contentFields,
  /** With AMQP, a value keeps its JSON type, which a binding compares. The other protocols get it as JSON text. */
  headers: optional(Schema.Record(Schema.String, Schema.Unknown)),
  ...publisherFields
})
export type TryRouteBody = typeof TryRouteBody.Type

export const RouteStep = Schema.Struct({
  /** A step follows from the last one before it with a lower depth. */
  depth: Schema.Int,
  kind: Schema.Literals([
    ...(["mqtt-topic", "topic", "exchange", "queue", "client", "shared-subscription", "rocketmq-group"] as const),
    ...(["rule", "connector", "acl", "check", "note"] as const)
  ]),
  name: Schema.String,
  /** `receives`: it gets the message. `skips`: it does not, and stops nobody else. */
  verdict: Schema.Literals(["passes", "receives", "skips", "stops", "unknown"]),
  detail: Schema.String,
  /** An earlier step stops the message before it gets here. */
  isBlocked: optional(Schema.Boolean)
})
export type RouteStep = typeof RouteStep.Type

export const RouteTrial = Schema.Struct({
  /** The first step that keeps the message from being routed at all. */
  stoppedBy: Schema.NullOr(RouteStep),
  /** Clients, shared subscriptions, stored topics, RocketMQ groups, queues and connectors that would get it or an output of a rule. */
  receivers: Schema.Int,
  steps: Schema.Array(RouteStep),
  /** The route is longer than what was explored or listed. */
  more: Schema.Boolean
})
export type RouteTrial = typeof RouteTrial.Type

export const Subscribers = Schema.Struct({
  /** All, also those that are not listed. */
  clientCount: Schema.Int,
  clients: Schema.Array(
    Schema.Struct({ clientId: Schema.String, qos: Schema.Int, connected: Schema.Boolean, noLocal: Schema.Boolean })
  ),
  groups: Schema.Array(Schema.Struct({ name: Schema.String, filter: Schema.String, members: Schema.Int, connected: Schema.Int }))
})
export type Subscribers = typeof Subscribers.Type

export const AmqpTrial = Schema.Struct({
  exchange: Schema.String,
  routingKey: Schema.String,
  headers: Schema.Record(Schema.String, Schema.String),
  /** The headers as a JSON object, if they are not all text. */
  headersJson: optional(Schema.String),
  payloadBytes: NonNegativeInt,
  /** Absent: rights are not checked. */
  publisher: optional(TrialPublisher),
  /** The message comes from this MQTT topic. */
  topic: optional(Schema.String)
})
export type AmqpTrial = typeof AmqpTrial.Type

export const AmqpRouting = Schema.Struct({
  /** Why the exchange refuses the publish. */
  refusal: optional(RouteStep),
  /** Exchanges and queues below it, at depths from 0. */
  steps: Schema.Array(Schema.Struct({ ...RouteStep.fields, /** Of a stream. */ topic: optional(Schema.String) })),
  /** Queues that would get it and are not listed. */
  unlisted: Schema.Int,
  exchanges: Schema.Array(Schema.String),
  topics: Schema.Array(Schema.String),
  /** It passes `amq.topic`, and so reaches the MQTT topic of its key. */
  isShared: Schema.Boolean
})
export type AmqpRouting = typeof AmqpRouting.Type
