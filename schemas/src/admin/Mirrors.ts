/**
 * `/api/v1/mirrors`.
 */
import * as Struct from "effect/Struct"
import * as Schema from "effect/Schema"
import { DivergentRange, MirrorDifference, MirrorOptions, PartitionSeal } from "../metadata/ClusterMirror.js"

export const MirroredTopicView = Schema.Struct({
  name: Schema.String,
  state: Schema.Literals(["checking", "copying", "stopped", "promoting", "promoted"]),
  partitions: Schema.Int,
  /** Partitions whose lag is not known, because their owner has not answered or has not reached the source. */
  unknownPartitions: Schema.Int,
  /** Offsets that the source had at the last contact, and that are not copied yet. */
  lag: Schema.Int,
  /** The copy has everything that the source had so long ago. */
  lagSeconds: Schema.Int,
  /** Offsets that the source deleted before they were copied, since the owners started. */
  skipped: Schema.Int,
  problem: Schema.optional(Schema.String),
  /** Partitions of the stopped topic wait for `POST /mirrors/:name/resume`. */
  isResumable: Schema.optional(Schema.Boolean),
  divergent: Schema.Array(DivergentRange),
  /** After a failover: the partitions that are known or suspected to lack records, and those with aborted transactions. */
  losses: Schema.Array(Schema.Struct({ partition: Schema.Int, ...PartitionSeal.mapFields(Struct.omit(["isPending"])).fields })),
  /** After a failover: records that the source received after this time may be missing. */
  lastContactAtMs: Schema.optional(Schema.Int)
})
export type MirroredTopicView = typeof MirroredTopicView.Type

export const MirrorView = Schema.Struct({
  name: Schema.String,
  state: Schema.Literals(["copying", "promoting", "promoted", "deleting"]),
  /** A restore has paused the mirror, and the operator has not resumed it yet. */
  isPausedByRestore: Schema.optional(Schema.Literal(true)),
  /** Secrets are replaced by `***`. */
  options: MirrorOptions,
  /** What fails now and is retried. */
  problems: Schema.Array(Schema.String),
  /** Each warning names something that was left out or needs attention. Warnings do not prevent a promotion. */
  warnings: Schema.Array(Schema.String),
  topics: Schema.Array(MirroredTopicView),
  /** What applications would find different here. After the mirror has ended, only the answer to the promotion has it. */
  differences: Schema.optional(Schema.Array(MirrorDifference)),
  /** False until the rights, users and settings of the two sides have been compared. */
  isCompared: Schema.optional(Schema.Boolean)
})
export type MirrorView = typeof MirrorView.Type

/** Whether ending the mirror now would leave records behind or open rights. A source that is out of reach is no such sign, because it is often shut down first. */
export const showsLoss = ({ differences = [], state, topics }: MirrorView): boolean =>
  state === "copying" && (differences.some(({ opensRights }) => opensRights === true) || topics.some(({ lag }) => lag > 0))

/** Without a topic, it resumes a mirror that a restore has paused. */
export const ResumeMirrorBody = Schema.Struct({ topic: Schema.optional(Schema.String) })

export const PromoteMirrorBody = Schema.Struct({
  /** How long to wait for the copy to catch up. Default: 20. */
  timeoutSeconds: Schema.optional(Schema.Int.check(Schema.isBetween({ minimum: 1, maximum: 300 }))),
  /** Promotes even if clients that the source refuses are allowed here, and leaves the ACL default as it is. */
  acceptsOpenRights: Schema.optional(Schema.Boolean)
})
