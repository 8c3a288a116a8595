/**
 * A partition that another node has, as a shard: appends go there in the order of their coming. What gathers during one call goes with the next.
 *
 * Invariants
 * - `done` follows the answer of the other node. An append is repeated while its outcome is not known, and fails if that lasts.
 * - Those that wait behind a failed append fail too: sent again, it must not come after them. A batch that is too large cannot be sent
 *   again, so it fails alone.
 * - Offsets are those that were given when it was made; nobody follows it.
 */
import type { SourcedShard } from "@effectmq/eventsource/deduplication/DeduplicatingShard"
import type { BatchSourceIds } from "@effectmq/eventsource/deduplication/SourceId"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { batchLimitsOf } from "@effectmq/storage/batches/batchLimitsOf"
import type { AppendCallback, ReadOptions, ReadResult } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"

export interface ShardEnds {
  readonly startOffset: number
  readonly committedOffset: number
  readonly sizeBytes: number
  readonly localStartOffset?: number | undefined
  readonly tieredEndOffset?: number | undefined
}

/** What is asked of the node that has it. */
export interface RemoteCalls {
  append(
    batches: ReadonlyArray<Uint8Array>,
    sourceIds?: ReadonlyArray<BatchSourceIds>
  ): Effect.Effect<ReadonlyArray<number>, StorageError>
  read(fromOffset: number, options: Pick<ReadOptions, "bytesMax" | "keyPatterns">): Effect.Effect<ReadResult, StorageError>
  offsetForTimestamp(timestampMs: number): Effect.Effect<number, StorageError>
}

interface Waiting {
  readonly batch: Uint8Array
  readonly done: AppendCallback
  readonly sourceIds: BatchSourceIds | undefined
}

const waitingBytesMax = 32 * 1024 * 1024
const congestedBytes = waitingBytesMax / 4
/** Of one call, unless one batch has more. */
const sentBytesMax = 4 * 1024 * 1024
/** Every engine accepts a batch of this size. A larger one is sent in a call of its own. */
const acceptedBytes = batchLimitsOf({}).sharedBytesMax
/** Of one answer. */
const readBytesMax = 4 * 1024 * 1024

export class RemoteShard implements SourcedShard {
  private waiting: Array<Waiting> = []
  private waitingBytes = 0
  private isSending = false

  constructor(
    readonly id: ShardId,
    private readonly calls: RemoteCalls,
    private readonly run: (effect: Effect.Effect<void>) => void,
    private readonly ends: ShardEnds = { startOffset: 0, committedOffset: 0, sizeBytes: 0 }
  ) {}

  startOffset(): number {
    return this.ends.startOffset
  }

  committedOffset(): number {
    return this.ends.committedOffset
  }

  endOffset(): number {
    return this.ends.committedOffset
  }

  sizeBytes(): number {
    return this.ends.sizeBytes
  }

  localStartOffset(): number {
    return this.ends.localStartOffset ?? this.ends.startOffset
  }

  tieredEndOffset(): number {
    return this.ends.tieredEndOffset ?? 0
  }

  isCongested(): boolean {
    return this.waitingBytes > congestedBytes
  }

  append(batch: Uint8Array, done: AppendCallback, sourceIds?: BatchSourceIds): number {
    if (this.waitingBytes + batch.length > waitingBytesMax) {
      const error = definiteError({ reason: "full", message: "too many messages are waiting for another node" })
      this.run(
        Effect.andThen(
          Effect.yieldNow,
          Effect.sync(() => done(error, -1))
        )
      )
      return -1
    }
    this.waitingBytes += batch.length
    this.waiting.push({ batch, done, sourceIds })
    if (!this.isSending) {
      this.isSending = true
      this.run(Effect.andThen(Effect.yieldNow, this.sendAll))
    }
    return -1
  }

  read(fromOffset: number, { bytesMax, keyPatterns }: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    return this.calls.read(fromOffset, { bytesMax: Math.min(bytesMax, readBytesMax), keyPatterns })
  }

  onCommitted(): () => void {
    return () => {}
  }

  trim(): Effect.Effect<void, StorageError> {
    return Effect.fail(definiteError({ reason: "closed", message: "the partition is trimmed on the node that has it" }))
  }

  offsetForTimestamp(timestampMs: number): Effect.Effect<number, StorageError> {
    return this.calls.offsetForTimestamp(timestampMs)
  }

  private readonly sendAll: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    while (this.waiting.length > 0) {
      let bytes = 0
      let count = 0
      for (const { batch } of this.waiting) {
        const mayBeTooLarge = batch.length > acceptedBytes
        if (count > 0 && (mayBeTooLarge || bytes + batch.length > sentBytesMax)) break
        bytes += batch.length
        count++
        if (mayBeTooLarge) break
      }
      const sent = this.waiting.splice(0, count)
      const sourceIds = sent.some((one) => one.sourceIds !== undefined) ? sent.map((one) => one.sourceIds ?? []) : undefined
      const answer = yield* Effect.result(
        this.calls.append(
          sent.map(({ batch }) => batch),
          sourceIds
        )
      )
      this.waitingBytes -= bytes
      if (answer._tag === "Failure") {
        const failsAlone = count === 1 && answer.failure.reason === "too-large"
        if (!failsAlone) this.waitingBytes = 0
        for (const { done } of failsAlone ? sent : [...sent, ...this.waiting.splice(0)]) done(answer.failure, -1)
      } else for (const [index, { done }] of sent.entries()) done(undefined, answer.success[index] as number)
    }
    this.isSending = false
  })
}
