/**
 * The newest entries of a journal, in memory: those after `base`, without gaps.
 */
import { entryEpoch, entryIndex, entryOperations } from "@effectmq/schemas/journal/JournalEntry"
import type { EpochStarts, LogEnd } from "@effectmq/schemas/journal/JournalMessage"
import { epochAt } from "./Quorum.js"

export interface TailEntry {
  readonly index: number
  /** Empty once the tail has forgotten the entry. */
  bytes: Buffer
  /** Bytes of all entries up to this one. */
  readonly throughBytes: number
  /** Where the stored log goes on after it; -1 until it is stored. */
  nextOffset: number
  /** The same bytes in pooled memory, from when the entry is logged until it is applied. Only `JournalStore` changes it. */
  logged: Buffer | undefined
  /** This process has built the entry from batches that it validated. */
  readonly isOwn: boolean
}

/** What an entry costs besides its bytes. */
const overheadBytes = 256
/** Before the base. A replica that has missed more epochs is copied. */
const olderEpochsMax = 8
const noBytes = Buffer.alloc(0)

export class EntryTail {
  base: number
  epochs: EpochStarts
  private baseBytes = 0
  private readonly entries = new Map<number, TailEntry>()

  constructor(after: LogEnd) {
    this.base = after.index
    this.epochs = [after]
  }

  get last(): number {
    return this.base + this.entries.size
  }

  at(index: number): TailEntry | undefined {
    return this.entries.get(index)
  }

  endAt(index: number): LogEnd {
    return { epoch: epochAt(this.epochs, index), index }
  }

  /** Of the entries after `from`, up to `to`. */
  bytesBetween(from: number, to: number): number {
    return (this.at(to)?.throughBytes ?? this.baseBytes) - (this.at(from)?.throughBytes ?? this.baseBytes)
  }

  /** The entries after `from`, up to `to` or until they have `bytesMax`. */
  slice(from: number, to: number, bytesMax: number): ReadonlyArray<TailEntry> {
    const entries: Array<TailEntry> = []
    for (let index = from; index < to && this.bytesBetween(from, index) < bytesMax;) entries.push(this.at(++index) as TailEntry)
    return entries
  }

  /** Whether one of the entries from `from` through `to` removes the shard, or any shard if `key` is undefined. */
  removes(key: string | undefined, from: number, to: number): boolean {
    return this.slice(from - 1, Math.min(to, this.last), Number.POSITIVE_INFINITY).some(({ bytes }) =>
      entryOperations(bytes).some((operation) => operation.kind === "remove" && (key === undefined || operation.key === key))
    )
  }

  push(bytes: Buffer, { isOwn = false, nextOffset = -1 } = {}): void {
    const index = entryIndex(bytes)
    const epoch = entryEpoch(bytes)
    if (index !== this.last + 1) throw new Error(`journal entry ${index} does not follow ${this.last}`)
    if (epoch !== this.epochs.at(-1)?.epoch) {
      const oldest = this.epochs.findLastIndex((start) => start.index <= this.base) - olderEpochsMax
      this.epochs = [...this.epochs.slice(Math.max(0, oldest)), { epoch, index }]
    }
    const throughBytes = (this.at(index - 1)?.throughBytes ?? this.baseBytes) + bytes.length + overheadBytes
    this.entries.set(index, { index, bytes, throughBytes, nextOffset, logged: undefined, isOwn })
  }

  cutAfter(index: number): void {
    if (index < this.base) throw new Error(`journal entries up to ${this.base} are committed and cannot be cut at ${index}`)
    if (index >= this.last) return
    while (this.last > index) this.entries.delete(this.last)
    this.epochs = this.epochs.filter((start) => start.index <= index)
  }

  forgetOldest(): void {
    const entry = this.at(++this.base) as TailEntry
    this.baseBytes = entry.throughBytes
    // The map's discarded hash tables still refer to the entry, and would keep its bytes until a full collection.
    entry.bytes = noBytes
    this.entries.delete(this.base)
  }
}
