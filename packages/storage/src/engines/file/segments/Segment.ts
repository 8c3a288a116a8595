/**
 * A run of a shard in one file, with its index in another beside it. Only the newest segment of a shard grows.
 *
 * Invariant: the first `sizeBytes` of the file are synced and hold whole batches of offsets from `baseOffset` to `endOffset`; what lies
 * behind them in the file counts only where the write-ahead log refers to it.
 */
import { join } from "node:path"

export class Segment {
  sizeBytes: number
  /** Bytes of the index file that describe the first `sizeBytes`. */
  indexBytes: number
  endOffset: number
  maxTimestampMs: number
  /** True when nothing more is added. */
  sealed = false
  /** True when compaction has left no record that a later one of this or an older segment replaces. */
  clean = false
  /** True when batches were added after a gap in offsets, since the start. */
  hasGap = false
  /** True when the shard no longer has it: its files are going. */
  dropped = false
  /** True from a start until `SegmentAudit` has compared the size of the file with `sizeBytes`. */
  isUnchecked = false

  constructor(
    readonly shardNumber: number,
    readonly baseOffset: number,
    /** 0 as written; one more with every compaction. */
    readonly generation: number,
    /** Wall-clock ms at which it was begun. */
    readonly openedAtMs: number
  ) {
    this.endOffset = baseOffset
    // These fields have no initializers, for the reason that `BaseShard` gives.
    this.sizeBytes = this.indexBytes = this.maxTimestampMs = 0
  }

  get name(): string {
    return `${this.shardNumber}-${this.baseOffset}-${this.generation}`
  }

  logPath(directory: string): string {
    return join(directory, `${this.name}.log`)
  }

  indexPath(directory: string): string {
    return join(directory, `${this.name}.index`)
  }
}
