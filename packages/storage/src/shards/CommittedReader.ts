/**
 * Reads a shard as a `read_committed` consumer sees it: without markers and aborted batches, and no further than the first batch of an open
 * transaction. Everything that gives a topic's records to clients reads through one.
 *
 * It needs nothing but the shard. At a transactional batch it reads ahead to the producer's next marker, and keeps what it saw on the way
 * for the batches that follow. A long transaction is searched once, wherever its readers are. A shard without transactions costs one bit test per batch.
 */
import {
  batchBaseOffset,
  batchEndOffset,
  batchIsControl,
  batchIsTransactional,
  batchProducerId,
  batchRecordCount
} from "@effectmq/schemas/record/RecordBatch"
import * as Effect from "effect/Effect"
import { passBorrowing } from "../batches/BorrowedRead.js"
import type { ReadOptions, ReadResult, Shard } from "../Shard.js"
import type { OffsetOutOfRange, StorageError } from "../StorageError.js"
import { TransactionIndex, type TransactionOutcome } from "./TransactionIndex.js"

/** Holds fewer transactions than an index keeps, so one read never pushes out the marker that was looked for. */
const aheadOptions: ReadOptions = { bytesMax: 512 * 1024 }

/** The producer's batches from `from` up to `until` have this outcome. */
interface LongTransaction {
  readonly producerId: number
  readonly from: number
  readonly until: number
  readonly outcome: TransactionOutcome
}

/** Outcomes that took more than one read to find. The one that was used longest ago goes first. */
class LongTransactions {
  private static readonly countMax = 1000
  private readonly all = new Set<LongTransaction>()
  private readonly byProducer = new Map<number, Set<LongTransaction>>()

  add(found: LongTransaction): void {
    const { all, byProducer } = this
    all.add(found)
    byProducer.set(found.producerId, (byProducer.get(found.producerId) ?? new Set<LongTransaction>()).add(found))
    if (all.size <= LongTransactions.countMax) return
    const [oldest] = all
    all.delete(oldest)
    const own = byProducer.get(oldest.producerId)
    if (own?.delete(oldest) === true && own.size === 0) byProducer.delete(oldest.producerId)
  }

  outcomeOfBatch(batch: Uint8Array): TransactionOutcome | undefined {
    const offset = batchBaseOffset(batch)
    for (const one of this.byProducer.get(batchProducerId(batch)) ?? []) {
      if (offset < one.from || offset >= one.until) continue
      this.all.delete(one)
      this.all.add(one)
      return one.outcome
    }
    return undefined
  }
}

class Lookahead extends TransactionIndex {
  endOffset: number

  constructor(first: Uint8Array) {
    super(batchBaseOffset(first))
    this.take(first)
    this.endOffset = batchEndOffset(first)
  }

  extend({ batches, nextOffset }: ReadResult): void {
    for (const batch of batches) if (batchBaseOffset(batch) >= this.endOffset) this.take(batch)
    this.endOffset = Math.max(this.endOffset, nextOffset)
  }

  outcomeOfBatch(batch: Uint8Array): TransactionOutcome | undefined {
    const offset = batchBaseOffset(batch)
    return offset < this.endOffset ? this.outcomeOf(batchProducerId(batch), offset) : undefined
  }
}

const concernsTransaction = (batch: Uint8Array): boolean => batchIsTransactional(batch) || batchIsControl(batch)

/** Readers at different positions may share one. */
export class CommittedReader {
  private lookahead: Lookahead | undefined
  /** The lookahead forgets them when it serves another position, or when more were aborted in their time than an index keeps. */
  private readonly long = new LongTransactions()
  /** Where the last read met an open transaction, and how far its marker was looked for. */
  private blockedOffset = -1
  private searchedOffset = -1

  constructor(private readonly shard: Shard) {}

  /** Whether a read from there may get further now. Ask again when the shard has committed more. */
  hasMore(fromOffset: number): boolean {
    return (fromOffset === this.blockedOffset ? this.searchedOffset : fromOffset) < this.shard.committedOffset()
  }

  /** As `Shard.read`, but there may be no batches. `nextOffset` is `fromOffset` while a transaction is open there. */
  read(fromOffset: number, options: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    const passed = passBorrowing(options, CommittedReader.prototype.read, this.shard)
    const reading = this.shard.read(fromOffset, fromOffset === this.blockedOffset ? { bytesMax: 1 } : passed)
    return Effect.flatMap(reading, (result) =>
      result.batches.some(concernsTransaction) ? this.sift(result, fromOffset) : Effect.succeed(result)
    )
  }

  private sift(result: ReadResult, fromOffset: number): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    return Effect.gen({ self: this }, function* () {
      const batches: Array<Uint8Array> = []
      let ahead = this.lookahead
      for (const batch of result.batches) {
        if (batchIsControl(batch) || batchRecordCount(batch) === 0) continue
        let outcome = batchIsTransactional(batch) ? ahead?.outcomeOfBatch(batch) : "committed"
        if (outcome === undefined || outcome === "open") outcome = this.long.outcomeOfBatch(batch) ?? outcome
        for (let reads = 1; outcome === undefined || outcome === "open"; reads++) {
          if (ahead === undefined || outcome === undefined) this.lookahead = ahead = new Lookahead(batch)
          if (ahead.endOffset >= this.shard.committedOffset()) {
            this.blockedOffset = Math.max(fromOffset, batchBaseOffset(batch))
            this.searchedOffset = ahead.endOffset
            return { batches, nextOffset: this.blockedOffset }
          }
          const openUntil: number = ahead.endOffset
          ahead.extend(yield* this.shard.read(openUntil, aheadOptions))
          outcome = ahead.outcomeOfBatch(batch)
          // The index has dropped the batch's part of the log, but would still list an abort from where it was last seen open.
          if (outcome === undefined && ahead.startOffset <= openUntil) outcome = "committed"
          if (reads > 1 && outcome !== undefined && outcome !== "open")
            this.long.add({ producerId: batchProducerId(batch), from: batchBaseOffset(batch), until: openUntil, outcome })
        }
        if (outcome === "committed") batches.push(batch)
      }
      if (fromOffset === this.blockedOffset) this.blockedOffset = -1
      return { batches, nextOffset: result.nextOffset }
    })
  }
}
