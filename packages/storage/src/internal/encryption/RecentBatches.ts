/**
 * The plain form of the batches that an engine took last, so that readers at the end of a shard decrypt nothing. Engines give such readers the
 * very object that was appended.
 */
import { giveBack, keep } from "../../LentBatch.js"

/** Both forms count. */
const bytesMax = 64 * 1024 * 1024
const entryBytes = 512

export class RecentBatches {
  private readonly plainByStored = new Map<Uint8Array, Uint8Array>()
  /** One iterator for all evictions: a new one would first pass over what was deleted. */
  private readonly oldest = this.plainByStored.entries()
  private bytes = 0

  add(stored: Uint8Array, plain: Uint8Array): void {
    this.plainByStored.set(stored, plain)
    this.bytes += 2 * stored.length + entryBytes
    while (this.bytes > bytesMax) {
      const [oldStored, oldPlain] = this.oldest.next().value as [Uint8Array, Uint8Array]
      this.plainByStored.delete(oldStored)
      this.bytes -= 2 * oldStored.length + entryBytes
      giveBack(oldPlain)
    }
  }

  plainOf(stored: Uint8Array): Uint8Array | undefined {
    const plain = this.plainByStored.get(stored)
    if (plain !== undefined) keep([plain])
    return plain
  }
}
