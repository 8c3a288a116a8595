/**
 * Verified reads, for consumers that follow each other through a segment: only the first reads the disk and computes checksums.
 *
 * Invariant: a checksum is skipped only for the very bytes that were verified. Bytes that come from the disk again are verified again.
 *
 * Batches are kept only once a read of their segment has been repeated. For a single consumer they would be useless work for the collector.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { isEncryptedBatch } from "../../../encryption/Envelope.js"
import type { ReadResult } from "../../../Shard.js"
import type { Segment } from "./Segment.js"

const keptBytesMax = 16 * 1024 * 1024
const readsMax = 16

interface RecentRead {
  readonly segment: Segment
  /** undefined: only the fact of the read is remembered. */
  readonly result: ReadResult | undefined
  isOld: boolean
}

/** The batches are views of one buffer, which may be larger than they are. */
export const sizeOf = (result: ReadResult | undefined): number => result?.batches.at(0)?.buffer.byteLength ?? 0

export class RecentReads {
  /** Oldest first. */
  readonly #readsByKey = new Map<string, RecentRead>()
  readonly #sharedSegments = new WeakSet<Segment>()
  #keptBytes = 0

  constructor(private readonly memory: Allowance = noBudget.of.recentReads) {}

  get(segment: Segment, key: string): ReadResult | undefined {
    const read = this.#readsByKey.get(key)
    return read?.segment === segment ? read.result : undefined
  }

  /** Takes note of a read that the disk has served. Returns the result for its reader, who cannot give back batches that are kept here. */
  note(segment: Segment, key: string, result: ReadResult): ReadResult {
    // Encrypted batches are decrypted in place, so they belong to one reader.
    if (result.batches.length === 0 || result.batches.some(isEncryptedBatch)) return result
    if (this.#readsByKey.has(key)) this.#sharedSegments.add(segment)
    this.#forget(key)
    const kept = this.#sharedSegments.has(segment) ? { batches: result.batches, nextOffset: result.nextOffset } : undefined
    this.#readsByKey.set(key, { segment, result: kept, isOld: false })
    this.#keptBytes += sizeOf(kept)
    for (const oldest of this.#readsByKey.keys()) {
      if (this.#keptBytes <= this.memory.capped(keptBytesMax) && this.#readsByKey.size <= readsMax) break
      this.#forget(oldest)
    }
    return kept ?? result
  }

  /** Forgets the reads from before the last call. */
  expire(): void {
    for (const [key, read] of this.#readsByKey) {
      if (read.isOld) this.#forget(key)
      else read.isOld = true
    }
  }

  #forget(key: string): void {
    this.#keptBytes -= sizeOf(this.#readsByKey.get(key)?.result)
    this.#readsByKey.delete(key)
  }
}
