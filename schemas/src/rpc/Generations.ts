/**
 * The channel on which two nodes tell each other how far their data directories have come, so that a directory which was replaced by an older
 * copy is recognised. Each frame is one `GenerationReport` or `GenerationAdvance` as JSON.
 * The caller sends the first, and both sides then send one every few seconds.
 */
import * as Schema from "effect/Schema"

export const generationsChannel = "generations/1"

export const generationReportBytesMax = 1024

const Id = Schema.String.check(Schema.isMaxLength(64))

export const Generation = Schema.Struct({
  /** Chosen at random when the directory gets its first generation. */
  directoryId: Id,
  /** Rises while the node runs among others. It is durable before it is reported. */
  number: Schema.Int,
  /** The start of the process that has reported it. */
  incarnation: Id
})
export type Generation = typeof Generation.Type

export const GenerationReport = Schema.Struct({
  /** Absent if the sender stores nothing. */
  own: Schema.optional(Generation),
  /** The highest generation that the sender has seen of the receiver. */
  yours: Schema.optional(Generation),
  /** The sender has found its directory rolled back, and takes part in nothing else. */
  isRolledBack: Schema.optional(Schema.Boolean),
  /** The answer to that, once the other nodes have all that the receiver has lost. */
  mayRejoin: Schema.optional(Schema.Boolean),
  /** Counts the sender's requests for a sign of life. The receiver sends a report at once when it rises. */
  ping: Schema.optional(Schema.Int),
  /** The latest `ping` that the sender has received. */
  pong: Schema.optional(Schema.Int),
  /** The id of the sender's Raft store. */
  storeId: Schema.optional(Id),
  /** The answer to that, if the receiver had lost that store and the cluster has replaced it. */
  isStoreReplaced: Schema.optional(Schema.Boolean),
  /** The sender can read a `GenerationAdvance`. */
  readsAdvances: Schema.optional(Schema.Boolean)
})
export type GenerationReport = typeof GenerationReport.Type

/** Repeats the previous report on the link, with these numbers in `own` and `yours`. A field that the report lacked stays absent. */
export const GenerationAdvance = Schema.Tuple([Schema.Int, Schema.Int])
export type GenerationAdvance = typeof GenerationAdvance.Type
