/**
 * Encrypts and decrypts the batches of one shard. A batch opens only in its shard and at its offset.
 */
import {
  batchBaseOffset,
  batchHeaderSizeBytes,
  batchLayout,
  batchRecordCount,
  sealBatch
} from "@effectmq/schemas/record/RecordBatch"
import { type ShardId, shardIdToString, tenantOf } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import { encryptedCompression, isEncryptedBatch } from "./Envelope.js"
import type { KeyringService } from "./Keyring.js"
import type { BatchCipher } from "../Shard.js"
import { definiteError } from "../WriteOutcome.js"

export class ShardCipher implements BatchCipher {
  private readonly tenant: string
  private readonly context: Buffer

  constructor(
    private readonly keyring: KeyringService,
    id: ShardId
  ) {
    this.tenant = tenantOf(id)
    this.context = Buffer.from(shardIdToString(id))
  }

  get generation(): number {
    return this.keyring.current().generation
  }

  encrypt(plain: Uint8Array, memory?: Buffer): Uint8Array {
    if (plain.length === batchHeaderSizeBytes) return plain
    const batch = this.keyring.encrypt(this.tenant, this.context, plain, batchHeaderSizeBytes, memory)
    batch.set(plain.subarray(0, batchHeaderSizeBytes))
    batch[batchLayout.attributes + 1] |= encryptedCompression
    sealBatch(batch, 0, batch.length, batchRecordCount(plain))
    return batch
  }

  async decrypt(batch: Uint8Array): Promise<Uint8Array> {
    const known = this.decryptNow(batch)
    if (known !== undefined) return known
    const plain = await Effect.runPromise(this.keyring.decrypt(this.context, batch.subarray(batchHeaderSizeBytes)))
    return this.checked(batch, plain)
  }

  /** undefined if its key must be fetched first. Throws `corrupt`. */
  decryptNow(batch: Uint8Array, mayOverwrite = false): Uint8Array | undefined {
    if (!isEncryptedBatch(batch)) return batch
    const plain = this.keyring.decryptNow(this.context, batch.subarray(batchHeaderSizeBytes), mayOverwrite)
    return plain && this.checked(batch, plain)
  }

  private checked(batch: Uint8Array, plain: Uint8Array): Uint8Array {
    if (batchBaseOffset(plain) === batchBaseOffset(batch)) return plain
    const message = `the batch at offset ${batchBaseOffset(batch)} of ${this.context} was written for ${batchBaseOffset(plain)}`
    throw definiteError({ reason: "corrupt", message })
  }
}
