/**
 * Reads one side of a mirrored partition, so that the copy and its source can be compared with one response of each in memory.
 */
import { batchBaseOffset, batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { compareBatches } from "../batches.js"

/** The source's log contradicts the copy. */
export class Diverged extends Error {}

/** The logs neither prove nor contradict that the source has the history that was copied. */
export class Undecided extends Error {}

export const restored = "so the source was restored or truncated"

export interface LogChunk {
  /** The first batch may begin before the requested offset. */
  readonly batches: ReadonlyArray<Uint8Array>
  /** It is above the requested offset, unless the log ends there. */
  readonly nextOffset: number
  /** The end of the log at the time of the read. */
  readonly endOffset: number
}

export type LogReader = (offset: number) => Promise<LogChunk>

/** Yields the batches that reach into the offsets from `from` up to `until`, or up to the log's end if that comes first. */
export async function* chunksOf(read: LogReader, from: number, until = Number.POSITIVE_INFINITY) {
  for (let offset = from; offset < until;) {
    const { batches, endOffset, nextOffset } = await read(offset)
    if (nextOffset <= offset && offset < endOffset) throw new Error(`nothing was returned for offset ${offset}`)
    yield batches.filter((batch) => batchBaseOffset(batch) < until)
    if (nextOffset >= endOffset) return
    offset = nextOffset
  }
}

export interface LocalLog {
  readonly read: LogReader
  readonly startOffset: number
  readonly endOffset: number
}

/** Returns the end of the last of the source's batches that the copy has too, or 0. Throws if one of them contradicts the copy. */
export const commonEndOf = async (local: LocalLog, remote: ReadonlyArray<Uint8Array>): Promise<number> => {
  let commonEnd = 0
  for (let rest = remote, from = local.startOffset; rest.length > 0;) {
    from = Math.max(from, batchBaseOffset(rest[0]))
    if (from >= local.endOffset) break
    const { batches, nextOffset } = await local.read(from)
    const found = await compareBatches(batches, rest)
    if (found.differsAt !== undefined)
      throw new Diverged(`the source has other records at offset ${found.differsAt}, ${restored}`)
    commonEnd = Math.max(commonEnd, found.commonEnd)
    if (nextOffset <= from) break
    from = nextOffset
    rest = rest.filter((batch) => batchEndOffset(batch) > nextOffset)
  }
  return commonEnd
}
