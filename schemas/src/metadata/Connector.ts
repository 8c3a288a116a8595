/**
 * A connector: it takes a stored topic to another system, or brings messages from there.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"
import { filled, headerTemplates, jobFields, runFields, storedTopicName, text } from "./Rule.js"

const { optional } = Schema
const between = (least: number, most: number) => Schema.Int.pipe(Schema.between(least, most))
/** Without a refinement, whose error would repeat the value. */
const secret = Schema.String

const common = {
  /** The topic that is sent. Absent: the connector has one of its own, which `filter` or rules fill. */
  topic: optional(storedTopicName),
  filter: optional(filled(1024)),
  ...jobFields
}

const Webhook = Schema.Struct({
  type: Schema.Literal("webhook"),
  url: secret,
  method: optional(Schema.Literal("POST", "PUT", "PATCH")),
  headers: optional(headerTemplates),
  body: optional(text(16_384)),
  timeoutSeconds: optional(between(1, 300)),
  /** Of a record that the server answers with an error. Absent: no limit. */
  attemptsMax: optional(between(1, 1_000_000)),
  ...common
})

const MqttBridge = Schema.Struct({
  type: Schema.Literal("mqtt"),
  url: secret,
  clientId: optional(filled(256)),
  version: optional(Schema.Literal("3.1.1", "5")),
  /** Before the topic of what is sent. */
  remotePrefix: optional(text(1024)),
  /** Filters on the other broker. */
  subscribe: optional(Schema.Array(filled(1024)).pipe(Schema.maxItems(100))),
  /** Before the topic of what is received. */
  localPrefix: optional(text(1024)),
  ...common
})

/** Without `url`, on this broker. */
export const ShovelEnd = Schema.Struct({
  url: optional(secret),
  queue: optional(filled(255)),
  exchange: optional(text(255)),
  routingKey: optional(text(255))
})
export type ShovelEnd = typeof ShovelEnd.Type

const Shovel = Schema.Struct({
  type: Schema.Literal("shovel"),
  /** Absent: the connector's topic. */
  from: optional(ShovelEnd),
  to: ShovelEnd,
  prefetch: optional(between(1, 65_535)),
  ...common
})

const Parquet = Schema.Struct({
  type: Schema.Literal("parquet"),
  folder: optional(filled(4096)),
  s3: optional(
    Schema.Struct({
      endpoint: secret,
      region: optional(filled(64)),
      bucket: filled(255),
      prefix: optional(text(512)),
      accessKeyId: secret,
      secretAccessKey: secret
    })
  ),
  /** The subject that gives the columns. Absent: that of the topic. */
  schema: optional(filled(1024)),
  partitionBy: optional(Schema.Literal("hour", "day")),
  flushSeconds: optional(between(1, 86_400)),
  ...common
})

export const ConnectorOptions = Schema.Union(Webhook, MqttBridge, Shovel, Parquet)
export type ConnectorOptions = typeof ConnectorOptions.Type
export type OptionsOf<Type extends ConnectorOptions["type"]> = Extract<ConnectorOptions, { readonly type: Type }>

export const connectorTypes = [Webhook, MqttBridge, Shovel, Parquet] as const

export const Connector = Schema.Struct({ options: ConnectorOptions, ...runFields })
export type Connector = typeof Connector.Type

export const connectors = definitionKind("connector", Connector, { countMax: 1000, valueLengthMax: 256 * 1024 })

export const ownTopicPrefix = "connector."

export const ownTopicOf = (connector: string): string => ownTopicPrefix + connector

/** Unless the connector names another. */
export const ownDeadLetterTopicOf = (connector: string): string => `${ownTopicOf(connector)}.dead`

/** The setting of both topics that names their connector. */
export const connectorSetting = "effectmq.connector"

/** The topic that it sends; undefined for one that only brings messages or moves those of a queue. */
export const sentTopicOf = (name: string, options: ConnectorOptions): string | undefined => {
  if (options.type === "shovel" && options.from !== undefined) return undefined
  if (options.type === "mqtt" && (options.subscribe ?? []).length > 0 && options.filter === undefined) return undefined
  return options.topic ?? ownTopicOf(name)
}
