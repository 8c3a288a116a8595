/**
 * The plain form of the batches that an engine took last, so that readers at the end of a shard decrypt nothing.
 *
 * An encrypted batch is recognized by its shard, its offset and its authentication tag. The engine may reuse its memory, so it is not kept.
 */
import { Cache } from "@effectmq/runtime/caches/Cache"
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import { isEncryptedBatch, tagBytes } from "../../encryption/Envelope.js"
import { copyLent, giveBack } from "../../batches/LentBatch.js"
import type { BatchCipher } from "../../Shard.js"

const bytesMax = 32 * 1024 * 1024
/** The objects of a batch, beside its bytes. */
const objectBytes = 256

/** One of the four 32-bit words of an encrypted batch's tag. */
const tagWord = (stored: Uint8Array, index: number): number => {
  const at = stored.length - tagBytes + 4 * index
  return (stored[at] << 24) | (stored[at + 1] << 16) | (stored[at + 2] << 8) | stored[at + 3]
}

export class RecentBatch {
  readonly key: number
  private readonly second: number
  private readonly third: number
  private readonly fourth: number

  /** `cipher` stands for the shard. */
  constructor(
    private readonly cipher: BatchCipher,
    stored: Uint8Array,
    readonly plain: Uint8Array
  ) {
    this.key = tagWord(stored, 0)
    this.second = tagWord(stored, 1)
    this.third = tagWord(stored, 2)
    this.fourth = tagWord(stored, 3)
  }

  /** For a batch with the same key. */
  matches(cipher: BatchCipher, stored: Uint8Array): boolean {
    const hasTag = this.second === tagWord(stored, 1) && this.third === tagWord(stored, 2) && this.fourth === tagWord(stored, 3)
    return hasTag && cipher === this.cipher && batchBaseOffset(stored) === batchBaseOffset(this.plain)
  }
}

export class RecentBatches {
  private readonly batchesByKey = new Cache<number, RecentBatch>({ bytesMax, dropped: (_, { plain }) => giveBack(plain) })

  add(batch: RecentBatch): void {
    const colliding = this.batchesByKey.get(batch.key)
    if (colliding !== undefined) giveBack(colliding.plain)
    this.batchesByKey.set(batch.key, batch, batch.plain.length + objectBytes)
  }

  plainOf(cipher: BatchCipher, stored: Uint8Array): Uint8Array | undefined {
    const batch = isEncryptedBatch(stored) ? this.batchesByKey.get(tagWord(stored, 0)) : undefined
    return batch?.matches(cipher, stored) === true ? copyLent([batch.plain])[0] : undefined
  }
}
