/**
 * Makes and changes topics for Kafka clients, with this server's defaults where they do not say.
 */
import { acknowledgingOf, inSyncMinOf } from "./assignment.js"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { InvalidField, type MetadataError } from "@effectmq/schemas/errors/MetadataError"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { shardOptionsOf } from "@effectmq/storage/TopicShard"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Broker } from "../Broker.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { isOwn } from "./TenantTopics.js"
import type { ConfigFields } from "./ConfigDefinition.js"
import { fieldsOf } from "./topicConfigs.js"

export interface TopicWish {
  /** undefined: as many as the server's default. */
  readonly partitions?: number | undefined
  /** The node of each partition; undefined: the cluster says. */
  readonly owners?: ReadonlyArray<number> | undefined
  /** Configs by name, without problems; the others are as the defaults. */
  readonly configs?: ReadonlyMap<string, string>
}

export interface TopicMakerService {
  create(tenant: string, name: string, wish?: TopicWish): Effect.Effect<void, MetadataError>
  /** All configs of a topic anew. */
  configure(topic: Topic, configs: ReadonlyMap<string, string>): Effect.Effect<void, MetadataError>
  /** `owners`: of those that are new. */
  addPartitions(topic: Topic, partitions: number, owners?: ReadonlyArray<number>): Effect.Effect<void, MetadataError>
  delete(topic: Topic): Effect.Effect<void, MetadataError>
}

export class TopicMaker extends Context.Tag("@effectmq/kafka/TopicMaker")<TopicMaker, TopicMakerService>() {}

/** Of one topic. */
export const partitionsMax = 1024

/** What is wrong with a topic's name. */
export const topicNameProblem = (name: string): string | undefined =>
  /^[A-Za-z0-9._-]{1,249}$/.test(name) && name !== "." && name !== ".." && !isOwn(name)
    ? undefined
    : "a topic's name has 1 to 249 letters, digits, dots, underscores or hyphens, is not . or .., and is none of the broker's own"

/** Without the fields that are undefined. */
const defined = <A extends object>(fields: A): { [K in keyof A]: Exclude<A[K], undefined> } =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as never

export const layer: Layer.Layer<TopicMaker, never, Controller | Broker | ShardEngines.ShardEngines> = Layer.effect(
  TopicMaker,
  Effect.gen(function* () {
    const controller = yield* Controller
    const { options, replicationFactor } = yield* Broker
    const engines = yield* ShardEngines.ShardEngines
    /** The engine must be here, and able to promise the rest. */
    const checked = (engine: string, fields: ConfigFields): Effect.Effect<void, MetadataError> => {
      const most = acknowledgingOf(engine, replicationFactor())
      if (inSyncMinOf(fields) > most) {
        const reason = `a record is acknowledged by ${most} of the replicas here`
        return Effect.fail(new InvalidField({ field: "min.insync.replicas", value: String(inSyncMinOf(fields)), reason }))
      }
      const problem = ShardEngines.problemOf(engines, engine, shardOptionsOf({ ...fields, partitions: 1 }))
      return problem === undefined
        ? Effect.void
        : Effect.fail(new InvalidField({ field: "engine", value: engine, reason: problem.message }))
    }
    return {
      create: (tenant, name, { configs = new Map(), owners, partitions } = {}) =>
        Effect.flatMap(stamp, (stamped) => {
          const { current } = options
          const fields = fieldsOf(configs, current)
          const { engine = current.engine } = fields
          const made = defined({ ...fields, engine, owners, partitions: partitions ?? current.partitions })
          return Effect.zipRight(
            checked(engine, fields),
            controller.submit({ _tag: "CreateTopic", ...stamped, tenant, name, ...made })
          )
        }),
      configure: ({ engine: engineBefore, name, settings, tenant }, configs) =>
        Effect.flatMap(stamp, (stamped) => {
          const fields = fieldsOf(configs, options.current, settings)
          const { mqttFilter = null, retentionBytes = null, retentionMs = null } = fields
          const { cleanup, durability, engine = engineBefore } = fields
          const changed = { cleanup, durability, mqttFilter, retentionBytes, retentionMs, settings: fields.settings ?? [] }
          const moved = engine === engineBefore ? {} : { engine }
          return Effect.zipRight(
            checked(engine, fields),
            controller.submit({ _tag: "ConfigureTopic", ...stamped, tenant, name, ...moved, ...changed })
          )
        }),
      addPartitions: ({ name, tenant }, partitions, owners) =>
        Effect.flatMap(stamp, (stamped) =>
          controller.submit({ _tag: "ConfigureTopic", ...stamped, tenant, name, ...defined({ partitions, owners }) })
        ),
      delete: ({ name, tenant }) =>
        Effect.flatMap(stamp, (stamped) => controller.submit({ _tag: "DeleteTopic", ...stamped, tenant, name }))
    }
  })
)

/** What a refusal of the metadata is in the protocol. */
export const errorCodeOf = (error: MetadataError): number => {
  switch (error._tag) {
    case "TopicExists":
      return ErrorCode.topicAlreadyExists
    case "UnknownTopic":
      return ErrorCode.unknownTopicOrPartition
    case "InvalidField":
      return codeByField[error.field] ?? ErrorCode.invalidConfig
    case "InvalidTopic":
      return ErrorCode.invalidPartitions
    case "LimitReached":
      return ErrorCode.policyViolation
    case "MetadataUnavailable":
      return error.reason === "timeout" || error.reason === "unknown" ? ErrorCode.requestTimedOut : ErrorCode.notController
    default:
      return ErrorCode.unknownServerError
  }
}

const codeByField: Readonly<Record<string, number>> = {
  name: ErrorCode.invalidTopic,
  partitions: ErrorCode.invalidPartitions
}
