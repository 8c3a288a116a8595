/**
 * The rules and connectors of a mirror's source, as far as the same jobs at a second site need to know them to take over.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

const offset = Schema.Int.check(Schema.isGreaterThanOrEqualTo(0))

/** How a job's target knows the records of one branch of a log. A restore or a switch of sites begins a new branch. */
const branchNames = {
  /** The name of the log in the job's target. It becomes a part of file names. */
  logId: Schema.String.check(Schema.isPattern(/^\d{1,64}$/)),
  /** The run of a connector whose target knows it, or a digest of the secret run of a rule. */
  run: Schema.optional(Schema.String.check(Schema.isPattern(/^[\da-f]{1,32}$/))),
  checksumsFrom: Schema.optional(offset)
}

/** A branch begins at the end of the one before it. */
export const JobBranch = Schema.Struct({ ...branchNames, until: offset })
export type JobBranch = typeof JobBranch.Type

export const earlierBranchesMax = 16

/** Its own names are those of the log's last branch, wherever `offset` lies. */
export const JobPosition = Schema.Struct({
  /** The job has sent all records before this offset. */
  offset,
  /** The job has never read the records before this offset. */
  startOffset: Schema.optional(offset),
  ...branchNames,
  /** The branches before the last, in order. Leaving out the oldest skips no record, because a job sends the branches in order. */
  earlier: Schema.optional(Schema.Array(JobBranch).check(Schema.isMaxLength(earlierBranchesMax))),
  /** For a connector that copies a remote Kafka topic: the last record that it has copied. */
  last: Schema.optional(Schema.Struct({ offset, checksum: Schema.Int })),
  /** The node that answered does not read the partition, so this is only where the job began. */
  isInitial: Schema.optional(Schema.Boolean),
  /** Only in a report: the id of the history that the job reads, as the config `effectmq.mirror.history` names it. */
  historyId: Schema.optional(Schema.Int),
  /** The reporting site has copied this position from its own source. It holds only while the partition has this `copiedHistoryOf`. */
  passedOnIn: Schema.optional(Schema.String.check(Schema.isMaxLength(32)))
})
export type JobPosition = typeof JobPosition.Type

/** What one node tells about one job and one topic that it reads. */
export const JobReport = Schema.Struct({
  /** It is equal for the same job at two sites. */
  id: Schema.String.check(Schema.isPattern(/^[\da-f]{16}$/)),
  /** Such as `connector lake`. */
  title: Schema.optional(Schema.String.check(Schema.isMaxLength(128))),
  /** It is empty for a job without positions of its own: a rule that reads MQTT filters, or an inbound bridge or shovel. */
  topic: Schema.String.check(Schema.isMaxLength(255)),
  /** By partition. */
  positions: Schema.Array(JobPosition),
  /** If both sites run the job at the same time, its target gets records twice. */
  mayRepeat: Schema.Boolean,
  /** The stored topics that it writes. `*` stands for a name that a template chooses. */
  outputs: Schema.Array(Schema.String),
  /** It is true for a rule if no job of the reporting site reads the stored topics that the rule writes. Release 0.9.0 does not report it. */
  hasUnreadOutputs: Schema.optional(Schema.Boolean),
  /** The job reads another system. Its positions are those in the remote partitions, and `topic` is the topic that it writes. */
  isInbound: Schema.optional(Schema.Boolean),
  /** The reporting site follows another site itself, so no site waits for this job. Otherwise two sites could wait for each other. */
  isStandby: Schema.optional(Schema.Boolean),
  /** Only for `filterRulesId`: the age of the oldest message whose outputs this node has yet to store. */
  busyMs: Schema.optional(Schema.Number),
  /** What the operator must know if the other site has this job too. */
  caution: Schema.optional(Schema.String)
})
export type JobReport = typeof JobReport.Type

/** The rules that read MQTT filters share one position in each partition of a bound topic, which is reported under this id. */
export const filterRulesId = "0".repeat(16)

/** The offset of such a position while no node has reported one. */
export const unknownOffset = Number.MAX_SAFE_INTEGER

export const SourceJob = Schema.Struct({
  sourceTopicId: Schema.String,
  positions: Schema.Array(JobPosition),
  /** As in the latest report. Release 0.9.0 ignores it. */
  hasUnreadOutputs: Schema.optional(Schema.Boolean),
  /** The version of the metadata when the source was asked. An answer to an earlier question never replaces the positions. */
  askedAtVersion: Schema.Int
})
export type SourceJob = typeof SourceJob.Type

export const sourceJobName = (mirrorId: string, topic: string, jobId: string): string => `${mirrorId}/${jobId}/${topic}`

/** By `sourceJobName`. A definition outlives the job at the source and the mirror, because the job may be defined here later. */
export const sourceJobs = definitionKind("source-job", SourceJob, { countMax: 20_000, valueLengthMax: 256 * 1024 })
