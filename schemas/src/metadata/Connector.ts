/**
 * A connector: it takes a stored topic to another system, or brings messages from there.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"
import { KafkaLogin, oauthFields, saslMechanisms } from "./KafkaLogin.js"
import { filled, headerTemplates, jobFields, runFields, storedTopicName, text } from "./Rule.js"

const optional = Schema.optional
const between = (least: number, most: number) => Schema.Int.check(Schema.isBetween({ minimum: least, maximum: most }))
/** Without a refinement, whose error would repeat the value. */
const secret = Schema.String

const common = {
  /** The topic that is sent. Absent: the connector has one of its own, which `filter` or rules fill. */
  topic: optional(storedTopicName),
  filter: optional(filled(1024)),
  ...jobFields
}

/** The most records of one request or transaction. */
const batchSize = optional(between(1, 10_000))

const Webhook = Schema.Struct({
  type: Schema.Literal("webhook"),
  url: secret,
  method: optional(Schema.Literals(["POST", "PUT", "PATCH"])),
  headers: optional(headerTemplates),
  body: optional(text(16_384)),
  timeoutSeconds: optional(between(1, 300)),
  /** Of a record that the server answers with an error. Absent: no limit. */
  attemptsMax: optional(between(1, 1_000_000)),
  /** Sends several records in a request, each as a line in this format. `body` is then the template of a line. */
  batch: optional(Schema.Literals(["jsonl", "text", "influxdb", "elasticsearch"])),
  batchSize,
  /** With the format `elasticsearch`: a template for the id of a document. Absent: each record is a document of its own. */
  documentId: optional(filled(1024)),
  /** Absent: a tombstone deletes the document with its `documentId`. Otherwise it is sent, unless `body` cannot describe it. */
  tombstones: optional(Schema.Literals(["delete", "send", "skip"])),
  ...common
})

const MqttBridge = Schema.Struct({
  type: Schema.Literal("mqtt"),
  url: secret,
  clientId: optional(filled(256)),
  version: optional(Schema.Literals(["3.1.1", "5"])),
  /** Before the topic of what is sent. */
  remotePrefix: optional(text(1024)),
  /** Filters on the other broker. */
  subscribe: optional(Schema.Array(filled(1024)).check(Schema.isMaxLength(100))),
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
  /** The attempts for a topic's record that the other broker nacks although its queue is empty. There is no limit by default. */
  attemptsMax: optional(between(1, 1_000_000)),
  ...common
})

const Iceberg = Schema.Struct({
  /** The URL of a REST catalog, without `/v1`. */
  catalog: secret,
  /** As `namespace.name`. */
  table: filled(255),
  warehouse: optional(filled(1024)),
  token: optional(secret),
  /** OAuth's client credentials, as `id:secret` or as the secret alone. */
  credential: optional(secret),
  /** The token endpoint. Absent: that of the catalog. */
  oauthUrl: optional(secret),
  oauthScope: optional(filled(1024)),
  /** With it, requests are signed for this service of AWS, such as `glue`, with the credentials and the region of `s3`. */
  signingName: optional(filled(64)),
  /** The files are accessed with credentials that the catalog hands out. */
  usesVendedCredentials: optional(Schema.Boolean)
})
export type IcebergOptions = typeof Iceberg.Type

const Parquet = Schema.Struct({
  type: Schema.Literal("parquet"),
  folder: optional(filled(4096)),
  s3: optional(
    Schema.Struct({
      endpoint: secret,
      region: optional(filled(64)),
      /** It is empty if the Iceberg catalog chooses the location. */
      bucket: text(255),
      prefix: optional(text(512)),
      /** Both keys are empty if the connector has other credentials. */
      accessKeyId: secret,
      secretAccessKey: secret,
      /** The token that belongs to temporary keys. */
      sessionToken: optional(secret),
      /** Instead of keys: each node uses its own credentials, such as those of its role. */
      usesNodeIdentity: optional(Schema.Boolean)
    })
  ),
  /** A container of Azure Blob Storage, with one of the three credentials. */
  azure: optional(
    Schema.Struct({
      endpoint: filled(2048),
      container: filled(63),
      prefix: optional(text(512)),
      accountKey: optional(secret),
      sasToken: optional(secret),
      usesNodeIdentity: optional(Schema.Boolean)
    })
  ),
  /** With it, the files are appended to a table, whose location is below the folder or the bucket's prefix. */
  iceberg: optional(Iceberg),
  /** The subject that gives the columns. Absent: that of the topic. */
  schema: optional(filled(1024)),
  partitionBy: optional(Schema.Literals(["hour", "day"])),
  flushSeconds: optional(between(1, 86_400)),
  ...common
})

const Postgres = Schema.Struct({
  type: Schema.Literal("postgres"),
  url: secret,
  table: filled(256),
  /** An expression of the rules' SQL for each column. Absent: the properties of the JSON payload are the columns. */
  columns: optional(Schema.Record(Schema.String, filled(4096))),
  /** The columns of a unique index. A record replaces the values of the row that has its values in them. */
  upsertKeys: optional(Schema.Array(filled(63)).check(Schema.isMinLength(1), Schema.isMaxLength(32))),
  batchSize,
  ...common
})

const KafkaBridge = Schema.Struct({
  type: Schema.Literal("kafka"),
  url: secret,
  /** Further brokers to begin with, as `host:port`. */
  brokers: optional(Schema.Array(filled(300)).check(Schema.isMaxLength(16))),
  mechanism: optional(Schema.Literals(saslMechanisms)),
  ...oauthFields,
  tls: KafkaLogin.fields.tls,
  iamRegion: KafkaLogin.fields.iamRegion,
  remoteTopic: filled(249),
  /** With it, the remote topic is copied into this local one. Without it, the connector sends to the remote topic. */
  intoTopic: optional(storedTopicName),
  /** The remote consumer group to which the position of `intoTopic` is also committed. */
  group: optional(filled(255)),
  ...common
})

export const ConnectorOptions = Schema.Union([Webhook, MqttBridge, Shovel, Parquet, Postgres, KafkaBridge])
export type ConnectorOptions = typeof ConnectorOptions.Type
export type OptionsOf<Type extends ConnectorOptions["type"]> = Extract<ConnectorOptions, { readonly type: Type }>

/** A shovel as RabbitMQ's tools have defined it, and expect to read it back. `value` is JSON text. */
const ShovelParameter = Schema.Struct({ tenant: Schema.String, name: Schema.String, value: Schema.String })

export const Connector = Schema.Struct({
  options: ConnectorOptions,
  ...runFields,
  parameter: optional(ShovelParameter),
  /** Only explains `options.isPaused`, so a release that drops it still leaves the connector paused. */
  isPausedByRestore: optional(Schema.Boolean)
})
export type Connector = typeof Connector.Type

export const connectors = definitionKind("connector", Connector, { countMax: 1000, valueLengthMax: 256 * 1024 })

export const waitsAfterRestore = ({ isPausedByRestore, options }: Connector): boolean =>
  isPausedByRestore === true && options.isPaused === true

/** The admin API shows this in place of a secret. */
export const maskedSecret = "***"

export const ownTopicPrefix = "connector."

export const ownTopicOf = (connector: string): string => ownTopicPrefix + connector

/** Unless the connector names another. */
export const ownDeadLetterTopicOf = (connector: string): string => `${ownTopicOf(connector)}.dead`

/** The setting of both topics that names their connector. */
export const connectorSetting = "effectmq.connector"

/** The topic that it sends; undefined for one that only brings messages or moves those of a queue. */
export const sentTopicOf = (name: string, options: ConnectorOptions): string | undefined => {
  if (options.type === "kafka" && options.intoTopic !== undefined) return undefined
  if (options.type === "shovel" && options.from !== undefined) return undefined
  if (options.type === "mqtt" && (options.subscribe ?? []).length > 0 && options.filter === undefined) return undefined
  return options.topic ?? ownTopicOf(name)
}
