/**
 * How the journal calls storage. It works in promises, one for each round of entries.
 */
import type { Failure } from "@effectmq/schemas/journal/RemoteShards"
import { type ShardId, shardIdFromString, shardIdToString } from "@effectmq/schemas/ShardId"
import { withChecked } from "@effectmq/storage/batches/CheckedBatch"
import type { AppendCallback, Shard, StoredOptions } from "@effectmq/storage/Shard"
import { appendStored } from "@effectmq/storage/shards/appendStored"
import { OffsetOutOfRange, StorageError, type StorageErrorReason } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import type * as Effect from "effect/Effect"

/** Rejects with the effect's own error. */
export type Run = <A, E>(effect: Effect.Effect<A, E>) => Promise<A>

export const asStorageError = (cause: unknown): StorageError =>
  cause instanceof StorageError ? cause : definiteError({ reason: "io", message: String(cause), cause })

/** The damage that a failed load of a journal shows, or undefined if the load failed for another reason. */
export const damageOf = (cause: unknown): StorageError | undefined => {
  if (cause instanceof StorageError) return cause.reason === "corrupt" ? cause : undefined
  if (!(cause instanceof OffsetOutOfRange)) return undefined
  const { committedOffset, offset, startOffset } = cause
  const message = `its checkpoint is at offset ${offset}, but its log has the offsets from ${startOffset} to ${committedOffset}`
  return definiteError({ reason: "corrupt", message })
}

export const toFailure = (cause: unknown): Failure => {
  const { isDeviceFault, isOutcomeUnknown, message, reason } = asStorageError(cause)
  return { reason, message, isOutcomeUnknown, isDeviceFault }
}

export const fromFailure = ({ isDeviceFault, isOutcomeUnknown, message, reason }: Failure): StorageError =>
  new StorageError({ reason: reason as StorageErrorReason, message, isOutcomeUnknown, isDeviceFault })

export const keyOf = (engine: string, id: ShardId): string => `${engine}/${shardIdToString(id)}`

export const placeOf = (key: string): { readonly engine: string; readonly id: ShardId } => {
  const at = key.indexOf("/")
  const id = shardIdFromString(key.slice(at + 1))
  if (id === undefined) throw definiteError({ reason: "malformed", message: `invalid shard name: ${key}` })
  return { engine: key.slice(0, at), id }
}

/** Options use Infinity for "no limit", which JSON lacks. */
export const toJsonText = (value: unknown): string => {
  // A replacer makes `stringify` several times slower, and Infinity shows as null.
  const plain = JSON.stringify(value)
  if (!plain.includes("null")) return plain
  return JSON.stringify(value, (_, one) => (one === Number.POSITIVE_INFINITY ? Number.MAX_SAFE_INTEGER : one))
}

export const toJson = (value: unknown): Buffer => Buffer.from(toJsonText(value))

/** Writes that are started together and awaited together. */
export class Writes {
  private open = 0
  private error: unknown
  private wake: (() => void) | undefined

  get hasFailed(): boolean {
    return this.error !== undefined
  }

  /** False if it was refused: nothing may be appended after it. `isChecked`: this process has sealed or validated the batch. */
  append(shard: Shard, batch: Uint8Array, options?: StoredOptions & { readonly isChecked?: boolean | undefined }): boolean {
    this.open++
    const done: AppendCallback = this.done
    const append = () => appendStored(shard, batch, done, options)
    return (options?.isChecked === true ? withChecked(batch, append) : append()) >= 0
  }

  add(write: Promise<void>): void {
    this.open++
    write.then(() => this.done(undefined), this.done)
  }

  /** Waits for all of them, and rejects with the first failure. */
  async settled(): Promise<void> {
    if (this.open > 0) await new Promise<void>((resolve) => (this.wake = resolve))
    if (this.error !== undefined) throw this.error
  }

  private readonly done = (error: unknown): void => {
    this.error ??= error
    if (--this.open === 0) this.wake?.()
  }
}
