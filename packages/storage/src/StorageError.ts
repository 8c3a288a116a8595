/**
 * What can go wrong between a shard and what it stands on.
 */
import * as Data from "effect/Data"

/**
 * - `io`: the device or the operating system reported an error.
 * - `full`: there is no space left.
 * - `fenced`: a sync has failed, so the log accepts no more writes.
 * - `closed`: the engine or the shard was closed.
 * - `corrupt`: a stored batch fails its checksum.
 * - `malformed`: the caller's batch is not a valid record batch.
 * - `too-large`: the batch exceeds the engine's limit.
 * - `locked`: another process holds the directory.
 * - `not-owner`: another node now appends to this shard.
 * - `no-engine`: this deployment does not have the requested engine.
 * - `unsupported`: the engine cannot give the requested guarantee.
 */
export type StorageErrorReason =
  | "io"
  | "full"
  | "fenced"
  | "closed"
  | "corrupt"
  | "malformed"
  | "too-large"
  | "locked"
  | "not-owner"
  | "no-engine"
  | "unsupported"

export class StorageError extends Data.TaggedError("StorageError")<{
  readonly reason: StorageErrorReason
  /** A description of the failed operation, for the log. */
  readonly message: string
  readonly cause?: unknown
  /**
   * True if the write was under way when the failure occurred, so it may turn out to be stored. Otherwise a failed write is not stored. A
   * client must not be told "not stored" when this is set.
   */
  readonly isOutcomeUnknown?: boolean | undefined
  /**
   * True if the disk or memory that stores the shard takes no more writes. The reasons `full` and `fenced` have other causes too: too many
   * writes may be waiting for another node, or another node may have taken the shard over.
   */
  readonly isDeviceFault?: boolean | undefined
}> {}

/** The same failure, for a write that was already under way. */
export const withUnknownOutcome = (error: StorageError): StorageError =>
  error.isOutcomeUnknown === true
    ? error
    : new StorageError({
        reason: error.reason,
        isOutcomeUnknown: true,
        message: `${error.message}; the outcome of this write is unknown`,
        cause: error,
        isDeviceFault: error.isDeviceFault
      })

/** The requested offset was trimmed, or is beyond the committed offset. */
export class OffsetOutOfRange extends Data.TaggedError("OffsetOutOfRange")<{
  readonly offset: number
  readonly startOffset: number
  readonly committedOffset: number
}> {}
