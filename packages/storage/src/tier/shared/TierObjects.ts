/**
 * A node's access to the objects of the shared tier, with their encryption.
 *
 * An object is a segment under `segments/<tenant>=<group>/<topic>/<partition>/`. Its batches are encrypted under that name, which is the
 * same on all replicas. The wrapped keys of all nodes are under `keys/`.
 */
import { batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { type ShardId, shardIdToString } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import { isEncryptedBatch } from "../../encryption/Envelope.js"
import type { KeyringService } from "../../encryption/Keyring.js"
import type { ReadOptions, ReadResult } from "../../Shard.js"
import type { TieredPrefix } from "../../ports/SharedTier.js"
import type { StorageError } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { type BatchTail, offsetInBatch } from "../../shards/BatchTail.js"
import { ShardCipher } from "../../encryption/ShardCipher.js"
import { BlockReader, batchesOf } from "../../objects/BlockReader.js"
import { objectKey } from "../../objects/ObjectNames.js"
import type { Run } from "../../objects/Run.js"
import { bytesOf, decodeIndex } from "../../objects/Segment.js"
import { ShardReader } from "../../objects/ShardReader.js"
import { hasReason, type StoreCalls } from "../../objectStores/StoreCalls.js"

export interface TierKeys {
  readonly keyring: KeyringService
  /** Lets the keyring use the keys in the store. The resulting effect stores this node's key there, and fails if its master key does not fit. */
  readonly share: Effect.Effect<Effect.Effect<void, StorageError>, StorageError>
}

interface StoredRuns {
  readonly id: ShardId
  readonly runs: ReadonlyArray<Run>
}

const readAheadBytes = 8 * 1024 * 1024

export const probeOf = ({ end, indexBytes, object }: Run) => ({ object, sizeBytes: end + indexBytes })

export class TierObjects {
  private readonly reader: ShardReader

  constructor(
    private readonly calls: StoreCalls,
    private readonly keys: TierKeys | undefined,
    cacheBytes: () => number
  ) {
    this.reader = new ShardReader(new BlockReader(calls, cacheBytes, undefined), () => readAheadBytes)
  }

  get hasKeys(): boolean {
    return this.keys !== undefined
  }

  /** The cipher for a new object, once other nodes can get its key. undefined if this node does not encrypt. */
  async cipherOf(id: ShardId): Promise<ShardCipher | undefined> {
    if (this.keys === undefined) return undefined
    await this.calls.run(Effect.flatten(this.keys.share))
    return new ShardCipher(this.keys.keyring, id)
  }

  async read(shard: StoredRuns, fromOffset: number, options: ReadOptions): Promise<ReadResult> {
    const { endOffset } = shard.runs[shard.runs.length - 1]
    const { batches, nextOffset } = await this.reader.read(shard, fromOffset, endOffset, options)
    return { batches: await this.decrypt(shard.id, batches), nextOffset }
  }

  async offsetForTimestamp(shard: StoredRuns, timestampMs: number): Promise<number | undefined> {
    const { endOffset } = shard.runs[shard.runs.length - 1]
    const found = await this.reader.offsetForTimestamp(shard, timestampMs, endOffset)
    if (found === undefined || this.keys === undefined) return found
    // Of an encrypted batch, the reader finds only the first offset.
    const [batch] = (await this.read(shard, found, { bytesMax: 1 })).batches
    return batch === undefined ? found : Math.max(found, Math.min(offsetInBatch(batch, timestampMs), batchEndOffset(batch)))
  }

  /** Returns why this node could not read such an object, or undefined if it can. Rejects if the store does not answer. */
  async problemOf(id: ShardId, { isEncrypted, probe }: Omit<TieredPrefix, "endOffset">): Promise<string | undefined> {
    if (isEncrypted && (await this.cipherOf(id)) === undefined) return this.noKey(id).message
    if (probe === undefined) return undefined
    const key = objectKey(id, probe.object)
    try {
      const { sizeBytes } = await this.calls.run(this.calls.store.head(key))
      return sizeBytes === probe.sizeBytes ? undefined : `${key} has ${sizeBytes} bytes instead of ${probe.sizeBytes}`
    } catch (error) {
      if (hasReason(error, "absent")) return `${key} is not in this node's tier`
      throw error
    }
  }

  /** The blocks of an object, from the store and not from a cache. Their checksums are verified. */
  async *blocks(id: ShardId, run: Run): AsyncGenerator<BatchTail> {
    const key = objectKey(id, run.object)
    const get = async (start: number, end: number) => (await this.calls.run(this.calls.store.get(key, { start, end }))).bytes
    for (const block of decodeIndex(key, run, await get(run.end, run.end + run.indexBytes)))
      yield batchesOf(key, await get(block.start, block.end), block)
  }

  async decrypt(id: ShardId, batches: ReadonlyArray<Uint8Array>): Promise<ReadonlyArray<Uint8Array>> {
    if (!batches.some(isEncryptedBatch)) return batches
    if (this.keys === undefined) throw this.noKey(id)
    await this.calls.run(this.keys.share)
    const cipher = new ShardCipher(this.keys.keyring, id)
    const plain: Array<Uint8Array> = []
    for (const batch of batches) plain.push(cipher.decryptNow(batch) ?? (await cipher.decrypt(batch)))
    return plain
  }

  async put(id: ShardId, run: Run, pieces: ReadonlyArray<Buffer>): Promise<void> {
    const read = (start: number, end: number) => Effect.sync(() => bytesOf(pieces, start, end))
    await this.calls.run(this.calls.store.putLarge(objectKey(id, run.object), { sizeBytes: probeOf(run).sizeBytes, read }))
  }

  private noKey(id: ShardId): StorageError {
    const message = `the tiered records of ${shardIdToString(id)} are encrypted, and this node has no master key: see encryption.keyFile`
    return definiteError({ reason: "io", message })
  }
}
