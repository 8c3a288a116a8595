/**
 * A definitions file of RabbitMQ 3.x and 4.x, as far as an import reads it. The import lists the fields that are not named here.
 */
import * as SchemaTransformation from "effect/SchemaTransformation"
import * as Effect from "effect/Effect"
import { nullAsAbsent, nullAsDefault } from "../json/fields.js"
import * as Schema from "effect/Schema"

const text = nullAsDefault(Schema.String, "")
const flag = Schema.Boolean.pipe(Schema.withDecodingDefaultType(Effect.succeed(false)))
const durable = Schema.Boolean.pipe(Schema.withDecodingDefaultType(Effect.succeed(true)))
const record = Schema.Record(Schema.String, Schema.Unknown)
/** `rabbitmqctl` exports some tables as lists of pairs. */
const pairs = Schema.Array(Schema.Tuple([Schema.String, Schema.Unknown])).pipe(
  Schema.decodeTo(
    record,
    SchemaTransformation.transform({
      decode: (entries) => Object.fromEntries(entries),
      encode: (fields) => Object.entries(fields)
    })
  )
)
const table = nullAsDefault(Schema.Union([record, pairs]), {})
/** Of a definitions file of a single virtual host the objects do not name it. */
const vhost = Schema.optional(Schema.String)
const list = <A, I>(item: Schema.Codec<A, I>) => Schema.Array(item).pipe(Schema.withDecodingDefaultType(Effect.sync(() => [])))

export const RabbitUser = Schema.Struct({
  name: Schema.String,
  password_hash: text,
  hashing_algorithm: text,
  /** Instead of the hash, in files that people write. */
  password: text,
  limits: table,
  /** Text with commas up to 3.8, a list since. */
  tags: Schema.Union([Schema.String, Schema.Array(Schema.String)]).pipe(Schema.withDecodingDefaultType(Effect.sync(() => [])))
})
export const RabbitPermission = Schema.Struct({
  user: Schema.String,
  vhost: Schema.String,
  configure: text,
  write: text,
  read: text
})
export const RabbitTopicPermission = Schema.Struct({
  user: Schema.String,
  vhost: Schema.String,
  exchange: text,
  write: text,
  read: text
})
export const RabbitQueue = Schema.Struct({ name: Schema.String, vhost, type: text, durable, auto_delete: flag, arguments: table })
export const RabbitExchange = Schema.Struct({
  name: Schema.String,
  vhost,
  type: Schema.String,
  durable,
  auto_delete: flag,
  internal: flag,
  arguments: table
})
export const RabbitBinding = Schema.Struct({
  source: Schema.String,
  vhost,
  destination: Schema.String,
  destination_type: Schema.Literals(["queue", "exchange"]),
  routing_key: text,
  arguments: table
})
export const RabbitPolicy = Schema.Struct({
  name: Schema.String,
  vhost,
  pattern: Schema.String,
  "apply-to": text,
  priority: Schema.Int.pipe(Schema.withDecodingDefaultType(Effect.succeed(0))),
  definition: table
})
/** Of a plugin, or the limits of a virtual host (component `vhost-limits`). */
export const RabbitParameter = Schema.Struct({ name: text, vhost, component: text, value: Schema.optionalKey(Schema.Unknown) })

/** Releases differ in where they put the default queue type. The file of a single virtual host has these at its top. */
const hostFields = {
  default_queue_type: text,
  metadata: nullAsAbsent(Schema.Struct({ default_queue_type: text })),
  limits: table
}

export const RabbitDefinitions = Schema.Struct({
  ...hostFields,
  users: list(RabbitUser),
  vhosts: list(Schema.Struct({ name: Schema.String, ...hostFields })),
  permissions: list(RabbitPermission),
  queues: list(RabbitQueue),
  exchanges: list(RabbitExchange),
  bindings: list(RabbitBinding),
  policies: list(RabbitPolicy),
  topic_permissions: list(RabbitTopicPermission),
  parameters: list(RabbitParameter),
  global_parameters: list(Schema.Struct({ name: text, value: Schema.optional(Schema.Unknown) })),
  operator_policies: list(RabbitPolicy)
})
export type RabbitDefinitions = typeof RabbitDefinitions.Type
