/**
 * A shard that encrypts what is appended and decrypts what is read. Batches that were stored in plain are read as they are.
 */
import { batchEndOffset, setBaseOffset, validateBatch } from "@effectmq/schemas/record/RecordBatch"
import * as Effect from "effect/Effect"
import { isChecked, withChecked } from "../../batches/CheckedBatch.js"
import { batchOverheadBytes, isEncryptedBatch } from "../../encryption/Envelope.js"
import { ForwardingShard } from "../../shards/ForwardingShard.js"
import { takeLent } from "../../batches/FrameMemory.js"
import { withKeyTest } from "../../KeyPatterns.js"
import { giveBack } from "../../batches/LentBatch.js"
import type { AppendCallback, ReadOptions, ReadResult, Shard } from "../../Shard.js"
import { type OffsetOutOfRange, StorageError } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { offsetInBatch } from "../../shards/BatchTail.js"
import { isHandedOver } from "../../shards/Handover.js"
import { type Decrypt, type KeyIndexes, KeySearch } from "./KeySearch.js"
import { RecentBatch, type RecentBatches } from "./RecentBatches.js"
import type { ShardCipher } from "../../encryption/ShardCipher.js"

const asFailure = (error: unknown) => (error instanceof StorageError ? Effect.fail(error) : Effect.die(error))

export class EncryptedShard extends ForwardingShard {
  private search: KeySearch | undefined

  constructor(
    stored: Shard,
    private readonly cipher: ShardCipher,
    private readonly indexes: KeyIndexes,
    /** undefined for a shard that has no readers at its end. */
    private readonly recent: RecentBatches | undefined
  ) {
    super(stored, stored.id)
  }

  cleanings(): { readonly count: number } | undefined {
    return this.shard.cleanings?.()
  }

  override append(batch: Uint8Array, done: AppendCallback): number {
    return this.store(batch, done, "fresh")
  }

  override appendStored(batch: Uint8Array, done: AppendCallback): number {
    return this.store(batch, done, "stored")
  }

  override read(fromOffset: number, options: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    const { bytesMax, keyFilter } = withKeyTest(options)
    if (keyFilter === undefined) return Effect.flatMap(this.shard.read(fromOffset, options), this.decrypt)
    this.search ??= new KeySearch(this.shard, this.decrypt, this.indexes)
    return this.search.read(fromOffset, bytesMax, keyFilter)
  }

  /** The engine finds the batch. */
  override offsetForTimestamp(timestampMs: number): Effect.Effect<number, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const found = yield* this.shard.offsetForTimestamp(timestampMs)
      if (found >= this.committedOffset()) return found
      const read = yield* this.shard.read(found, { bytesMax: 1 })
      if (read.batches.length === 0 || !isEncryptedBatch(read.batches[0])) return found
      const [plain] = (yield* this.decrypt(read)).batches
      return Math.max(found, Math.min(offsetInBatch(plain, timestampMs), batchEndOffset(plain)))
    }).pipe(Effect.catchTag("OffsetOutOfRange", ({ startOffset }) => Effect.succeed(startOffset)))
  }

  private store(plain: Uint8Array, done: AppendCallback, kind: "fresh" | "stored"): number {
    const problem = isChecked(plain) ? undefined : validateBatch(plain, 0, plain.length, kind)
    if (problem !== undefined) {
      const error = definiteError({ reason: "malformed", message: `invalid record batch: ${problem}` })
      queueMicrotask(() => done(error, -1))
      return -1
    }
    setBaseOffset(plain, this.shard.endOffset())
    const batch = this.cipher.encrypt(plain, takeLent(plain.length + batchOverheadBytes))
    const recent = batch === plain ? undefined : new RecentBatch(this.cipher, batch, plain)
    const answered: AppendCallback = (error, baseOffset) => {
      if (error === undefined && recent !== undefined) {
        if (this.recent === undefined) giveBack(plain)
        else this.recent.add(recent)
      }
      done(error, baseOffset)
    }
    return withChecked(batch, () => (kind === "fresh" ? super.append(batch, answered) : super.appendStored(batch, answered)))
  }

  private readonly decrypt: Decrypt = (result) => this.decryptRest(result, [])

  /** `batches`: those of the result that are decrypted already. */
  private decryptRest(result: ReadResult, batches: Array<Uint8Array>): Effect.Effect<ReadResult, StorageError> {
    const mayOverwrite = isHandedOver(result, this.shard)
    try {
      while (batches.length < result.batches.length) {
        const batch = result.batches[batches.length]
        const plain = this.recent?.plainOf(this.cipher, batch) ?? this.cipher.decryptNow(batch, mayOverwrite)
        if (plain === undefined) {
          return Effect.tryPromise({ try: () => this.cipher.decrypt(batch), catch: (error) => error }).pipe(
            Effect.catch(asFailure),
            Effect.flatMap((fetched) => this.decryptRest(result, [...batches, fetched]))
          )
        }
        batches.push(plain)
      }
    } catch (error) {
      return asFailure(error)
    }
    return Effect.succeed({ batches, nextOffset: result.nextOffset })
  }
}
