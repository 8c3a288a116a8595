/**
 * The memory for the keys of all passes of compaction in a process. Each engine and shard group runs its own passes, so many can run at once.
 */
import { getHeapStatistics } from "node:v8"

const mebibyte = 1024 * 1024

export class KeysMemory {
  usedBytes = 0

  constructor(
    private readonly bytesMax: number,
    /** A pass may hold this much whatever the others hold, so that every pass makes progress. */
    private readonly passBytesMin: number
  ) {}

  /** Whether a pass that holds so many of the used bytes must take no further keys. */
  isFullFor(passBytes: number): boolean {
    return this.usedBytes > this.bytesMax && passBytes > this.passBytesMin
  }
}

/** The heap's limit follows the size of the machine. */
const processBytesMax = Math.min(Math.max(getHeapStatistics().heap_size_limit / 8, 64 * mebibyte), 512 * mebibyte)

export const processKeysMemory = new KeysMemory(processBytesMax, 32 * mebibyte)
