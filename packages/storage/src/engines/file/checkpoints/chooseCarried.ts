/**
 * Decides which tails a checkpoint writes to their own segments, and which it carries in the shared file.
 *
 * A tail that goes to its segment costs a sync, and the first time two new files, however short it is. So a checkpoint that finds very many short
 * tails writes only the oldest few, and the longest ones if the others would take too much memory.
 */
import type { FileLogOptions } from "../FileLogOptions.js"
import type { FileShard } from "../FileShard.js"

/** Copying a longer tail again and again would cost more than its sync. */
const carriedTailBytesMax = 16 * 1024
/** The object for a batch in memory takes about this much. */
const batchOverheadBytes = 96
const shardsPerStep = 256

export interface TailChoice {
  readonly flushed: Array<FileShard>
  readonly carried: Array<FileShard>
  /** For each carried shard, the offset up to which it is carried. */
  readonly endOffsets: Array<number>
  /** The size of the carried tails. */
  readonly carriedBytes: number
}

const memoryOf = ({ tail }: FileShard): number => tail.sizeBytes + tail.count * batchOverheadBytes

/** `dirty` has the oldest tail first. The job yields where its caller may pause. */
export function* chooseCarried(
  dirty: Array<FileShard>,
  mayCarry: (shard: FileShard) => boolean,
  { shortTailsMax, walFileBytes }: Pick<FileLogOptions, "shortTailsMax" | "walFileBytes">
): Generator<void, TailChoice> {
  const isShort = (shard: FileShard) => shard.tail.sizeBytes <= carriedTailBytesMax && mayCarry(shard)
  const flushed: Array<FileShard> = []
  // The tails of one class differ by a factor of two at most, which saves sorting them.
  const shortBySizeClass = Array.from({ length: 33 }, (): Array<FileShard> => [])
  let shortCount = 0
  for (let at = 0; at < dirty.length; at++) {
    const shard = dirty[at]
    if (!isShort(shard) || ++shortCount <= shortTailsMax / 4) flushed.push(shard)
    else shortBySizeClass[32 - Math.clz32(memoryOf(shard))].push(shard)
    if (at % shardsPerStep === 0) yield
  }
  const [carried, endOffsets]: [Array<FileShard>, Array<number>] = [[], []]
  if (shortCount <= shortTailsMax) return { flushed: dirty, carried, endOffsets, carriedBytes: 0 }
  let [carriedBytes, roomBytes] = [0, 2 * walFileBytes]
  for (const shards of shortBySizeClass) {
    for (let at = shards.length - 1; at >= 0; at--) {
      const shard = shards[at]
      // The tail may have grown during a pause.
      if (isShort(shard) && memoryOf(shard) <= roomBytes) {
        roomBytes -= memoryOf(shard)
        carriedBytes += shard.tail.sizeBytes
        carried.push(shard)
        endOffsets.push(shard.committed)
      } else flushed.push(shard)
      if (at % shardsPerStep === 0) yield
    }
  }
  return { flushed, carried, endOffsets, carriedBytes }
}
