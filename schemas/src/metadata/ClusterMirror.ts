/**
 * Cluster mirrors, which copy topics from another Kafka-compatible cluster at equal offsets, and the state of each topic that they copy.
 * They have nothing to do with the mirrors of an AMQP virtual host.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"
import { KafkaLogin } from "./KafkaLogin.js"

const text = (lengthMax: number) => Schema.String.check(Schema.isMinLength(1), Schema.isMaxLength(lengthMax))

/** Names, in which `*` stands for any text. */
const Patterns = Schema.Array(text(255)).check(Schema.isMaxLength(1000))

const secret = text(16_384)

export { saslMechanisms } from "./KafkaLogin.js"

export const MirrorOptions = Schema.Struct({
  /** Bootstrap brokers of the source, as `host:port`. */
  brokers: Schema.Array(text(300)).check(Schema.isMinLength(1), Schema.isMaxLength(32)),
  ...KafkaLogin.fields,
  topics: Patterns.check(Schema.isMinLength(1)),
  excludedTopics: Schema.optional(Patterns),
  /** The consumer groups whose offsets are copied. Default: all. */
  groups: Schema.optional(Patterns),
  copiesAcls: Schema.optional(Schema.Boolean),
  /** Whether the schemas of an EffectMQ source are copied if there is no `schemaRegistry`. Default: true. */
  copiesSchemas: Schema.optional(Schema.Boolean),
  schemaRegistry: Schema.optional(
    Schema.Struct({ url: text(2048), username: Schema.optional(text(1024)), password: Schema.optional(secret) })
  ),
  /** The local user whose rights the mirror has. Default: all rights in its tenant. */
  user: Schema.optional(text(1024)),
  /** For each node. Default: no limit. */
  bytesPerSecondMax: Schema.optional(Schema.Int.check(Schema.isGreaterThanOrEqualTo(1024))),
  /** Default: 60. */
  lagAlarmSeconds: Schema.optional(Schema.Int.check(Schema.isGreaterThan(0)))
})
export type MirrorOptions = typeof MirrorOptions.Type

/** The command that has ended the copying. */
export const MirrorEnding = Schema.Literals(["promote", "failover", "delete"])
export type MirrorEnding = typeof MirrorEnding.Type

/** Something that an application would find different after a switch from the source to this cluster. */
export const MirrorDifference = Schema.Struct({
  area: Schema.Literals(["records", "topics", "offsets", "configs", "rights", "users", "schemas", "jobs"]),
  text: Schema.String,
  /** A client that the source refuses may be allowed here. A promotion then needs the operator's consent. */
  opensRights: Schema.optional(Schema.Boolean)
})
export type MirrorDifference = typeof MirrorDifference.Type

export const ClusterMirror = Schema.Struct({
  /** Tells the mirror from an earlier one of the same name. */
  id: Schema.String,
  createdAtVersion: Schema.Int,
  sourceClusterId: Schema.String,
  options: MirrorOptions,
  /** A request to copy the groups' offsets once more, with the shard groups that have not done so yet. */
  offsetSync: Schema.optional(
    Schema.Struct({
      id: Schema.String,
      shardGroupIds: Schema.Array(Schema.Int),
      differences: Schema.optional(Schema.Array(MirrorDifference))
    })
  ),
  /** `wanted`: the schemas are copied if the source is EffectMQ. `followed`: it is, and the copying has begun. */
  siteSchemas: Schema.optional(Schema.Literals(["wanted", "followed"])),
  /** Inbound bridges and shovels wait while the source has the same ones. It is true for a mirror of all topics, and absent if 0.8 defined the mirror. */
  holdsInboundJobs: Schema.optional(Schema.Boolean),
  /** The source was asked for its rules and connectors after this version of the metadata. */
  jobsAskedAtVersion: Schema.optional(Schema.Int),
  /** The mirror does not contact its source until the operator resumes it. */
  isPausedByRestore: Schema.optional(Schema.Boolean),
  /** Once it is set, nothing more is copied, and the owners seal their partitions. */
  ending: Schema.optional(MirrorEnding),
  /** Every partition is sealed, and the topics are writable. */
  isPromoted: Schema.optional(Schema.Boolean)
})
export type ClusterMirror = typeof ClusterMirror.Type

export const clusterMirrors = definitionKind("cluster-mirror", ClusterMirror, { countMax: 16, valueLengthMax: 256 * 1024 })

/** A failover or a deletion ends the wait, because the mirror must then seal its partitions. */
export const isMirrorPaused = ({ ending, isPausedByRestore }: ClusterMirror): boolean =>
  isPausedByRestore === true && ending === undefined

export const followsSchemas = ({ isPromoted, options, siteSchemas }: ClusterMirror): boolean =>
  isPromoted !== true && (options.schemaRegistry !== undefined || siteSchemas === "followed")

/** This many ids after the last known one are left to a source, which may have given them to schemas that are not copied yet. */
export const schemaIdsLeftToSource = 10_000

/** Offsets that this cluster has and the source does not. `to` is exclusive. */
export const DivergentRange = Schema.Struct({ partition: Schema.Int, from: Schema.Int, to: Schema.Int })

export const PartitionSeal = Schema.Struct({
  /** The end of the copied records. Abort markers and local records follow it. */
  endOffset: Schema.Int,
  /** The end of the source's partition at the last contact. Both are absent if the owner has not reached the source since it started. */
  sourceEndOffset: Schema.optional(Schema.Int),
  contactAtMs: Schema.optional(Schema.Int),
  abortedTransactions: Schema.optional(Schema.Int),
  /** The abort markers may not be stored yet. */
  isPending: Schema.optional(Schema.Boolean)
})
export type PartitionSeal = typeof PartitionSeal.Type

/** The value of `mirrorMarkSetting`. */
export const MirrorMark = Schema.Struct({
  mirror: Schema.String,
  mirrorId: Schema.String,
  sourceClusterId: Schema.String,
  /** All zeros for a source without topic ids. */
  sourceTopicId: Schema.String,
  /** The source is not EffectMQ and has no MQTT filters, so the topic may be bound here. */
  hasOwnFilter: Schema.optional(Schema.Boolean),
  /** The topic has a name like that of a connector's own topic, and is known not to be one. It is false if the copy was sealed without that knowledge. */
  isOrdinary: Schema.optional(Schema.Boolean)
})
export type MirrorMark = typeof MirrorMark.Type

/** A mirror creates its topics with this setting, which makes them read-only before their definition exists. */
export const mirrorMarkSetting = "effectmq.mirror"

/** Whether a mirrored topic takes this setting from its source. The other settings of Kafka say how one site stores a topic. */
export const isFollowedConfig = (name: string): boolean =>
  /^(preallocate$|(compression|delete|file|index|max|message|segment)\.|min\.(cleanable|compaction)\.)/.test(name)

/** The source's leader epoch of the record at `offset`, and of all later records of the copy. It is -1 if it is unknown. */
export const SourceEpoch = Schema.Struct({ epoch: Schema.Int, offset: Schema.Int })
export type SourceEpoch = typeof SourceEpoch.Type

export const MirroredTopic = Schema.Struct({
  topicId: Schema.Int,
  ...MirrorMark.fields,
  /** For a topic that had records before the mirror: the offset up to which each partition equals the source's, or null once its owner has checked it. */
  unchecked: Schema.optional(Schema.Array(Schema.NullOr(Schema.Int))),
  /** By partition, a time at which the copy lacked no tombstone of the source. Default: when the topic was created. */
  completeAtMs: Schema.optional(Schema.Array(Schema.Int)),
  /** By partition. */
  sourceEpochs: Schema.optional(Schema.Array(Schema.NullOr(SourceEpoch))),
  /** By partition, the id of the source's history that was copied. Only EffectMQ names its histories. */
  sourceHistories: Schema.optional(Schema.Array(Schema.NullOr(Schema.Int))),
  /** By partition, the end at which it waits for an operator, because the logs do not show whether the source has the copied history. */
  undecidedAt: Schema.optional(Schema.Array(Schema.NullOr(Schema.Int))),
  /** By partition, the end at which an operator has last resumed it. */
  resumedAt: Schema.optional(Schema.Array(Schema.NullOr(Schema.Int))),
  /** Why the topic is never copied again. */
  stopped: Schema.optional(Schema.String),
  divergent: Schema.optional(Schema.Array(DivergentRange)),
  /** By partition. */
  seals: Schema.optional(Schema.Array(Schema.NullOr(PartitionSeal)))
})
export type MirroredTopic = typeof MirroredTopic.Type

/** By the name of the topic. The definition outlives its mirror, because a mirror in the other direction begins at its seals. */
export const mirroredTopics = definitionKind("mirrored-topic", MirroredTopic, {
  countMax: 100_000,
  lengthMax: 96 * 1024 * 1024,
  valueLengthMax: 256 * 1024
})
