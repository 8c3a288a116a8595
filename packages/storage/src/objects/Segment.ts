/**
 * A segment: batches of one shard in blocks of a few MiB, and behind them the index. A block is what is read and kept at once.
 *
 * The index is checked JSON: for every block where it ends, its offsets, its newest timestamp and its keys, each character a byte; null
 * where they are many or cannot be read.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { batchBaseOffset, batchCompression, batchEndOffset, batchMaxTimestampMs } from "@effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { decodeWhole, encodeChecked } from "../disk/CheckedJson.js"
import type { Run } from "./Run.js"

export const blockBytes = 4 * 1024 * 1024
/** Of the keys of one block. */
const keyBytesMax = 32 * 1024

export interface Block {
  /** Positions in the object. */
  readonly start: number
  readonly end: number
  readonly firstOffset: number
  readonly endOffset: number
  readonly maxTimestampMs: number
  /** All keys in it; undefined: not known. */
  readonly keys: ReadonlyArray<Buffer> | undefined
}

type BlockRow = readonly [
  end: number,
  firstOffset: number,
  endOffset: number,
  maxTimestampMs: number,
  keys: ReadonlyArray<string> | null
]

/** The blocks of a segment out of the bytes of its index. */
export const decodeIndex = (name: string, run: Run, bytes: Buffer): ReadonlyArray<Block> => {
  let start = run.start
  return decodeWhole<ReadonlyArray<BlockRow>>("index", name, bytes).map(([end, firstOffset, endOffset, maxTimestampMs, keys]) => {
    const block = { start, end, firstOffset, endOffset, maxTimestampMs, keys: keys?.map((key) => Buffer.from(key, "latin1")) }
    start = end
    return block
  })
}

/** Gathers the keys of a block, as long as they are few. */
class KeyGatherer {
  private readonly cursor = new RecordCursor()
  private keys: Set<string> | undefined = new Set()
  private bytes = 0

  add(batch: Uint8Array): void {
    if (this.keys === undefined) return
    try {
      if (batchCompression(batch) !== "none") throw new BytesError("compressed")
      const { cursor } = this
      cursor.reset(batch)
      while (cursor.next()) {
        if (cursor.keyEnd < cursor.keyStart) continue
        const key = cursor.bytes.toString("latin1", cursor.keyStart, cursor.keyEnd)
        if (this.keys.has(key)) continue
        this.bytes += key.length + 4
        if (this.bytes > keyBytesMax) break
        this.keys.add(key)
      }
    } catch (error) {
      if (!(error instanceof BytesError)) throw error
      this.bytes = keyBytesMax + 1
    }
    if (this.bytes > keyBytesMax) this.keys = undefined
  }

  take(): ReadonlyArray<string> | null {
    const keys = this.keys === undefined ? null : [...this.keys]
    this.keys = new Set()
    this.bytes = 0
    return keys
  }
}

/** Builds a segment in memory. */
export class SegmentBuilder {
  private readonly keys = new KeyGatherer()
  private readonly rows: Array<BlockRow> = []
  private readonly buffers: Array<Buffer> = []
  private gathered: Array<Uint8Array> = []
  private gatheredBytes = 0
  private maxTimestampMs = 0
  sizeBytes = 0

  add(batch: Uint8Array): void {
    if (this.gatheredBytes > 0 && this.gatheredBytes + batch.length > blockBytes) this.endBlock()
    this.gathered.push(batch)
    this.gatheredBytes += batch.length
    this.sizeBytes += batch.length
    this.maxTimestampMs = Math.max(this.maxTimestampMs, batchMaxTimestampMs(batch))
    this.keys.add(batch)
  }

  private endBlock(): void {
    if (this.gathered.length === 0) return
    const firstOffset = batchBaseOffset(this.gathered[0])
    const endOffset = batchEndOffset(this.gathered[this.gathered.length - 1])
    this.rows.push([this.sizeBytes, firstOffset, endOffset, this.maxTimestampMs, this.keys.take()])
    this.buffers.push(Buffer.concat(this.gathered))
    this.gathered = []
    this.gatheredBytes = 0
    this.maxTimestampMs = 0
  }

  /** The segment's bytes, in pieces, and its run under the name it gets. There must be a batch in it. */
  finish(object: string): { readonly pieces: ReadonlyArray<Buffer>; readonly run: Run } {
    this.endBlock()
    const index = encodeChecked("index", this.rows)
    const run: Run = {
      object,
      start: 0,
      end: this.sizeBytes,
      indexBytes: index.length,
      firstOffset: this.rows[0][1],
      endOffset: this.rows[this.rows.length - 1][2],
      maxTimestampMs: this.rows.reduce((max, row) => Math.max(max, row[3]), 0)
    }
    return { pieces: [...this.buffers, index], run }
  }
}

/** The bytes from `start` up to `end` of what lies in pieces. */
export const bytesOf = (pieces: ReadonlyArray<Buffer>, start: number, end: number): Buffer => {
  const found: Array<Buffer> = []
  let at = 0
  for (const piece of pieces) {
    if (at < end && at + piece.length > start) found.push(piece.subarray(Math.max(0, start - at), end - at))
    at += piece.length
  }
  return found.length === 1 ? (found[0] as Buffer) : Buffer.concat(found)
}
