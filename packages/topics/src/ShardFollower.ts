/**
 * Reads on in a shard whenever more of it has committed, whoever appended that, one read at a time.
 *
 * Invariant: the reader is given every committed batch from `position` on, in order, unless somebody else moves `position` past it.
 * Aborted transactions are left out, and an open one is waited for.
 */
import { CommittedReader } from "@effectmq/storage/shards/CommittedReader"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { Time } from "@effectmq/runtime/clock/Time"

export interface ShardReader {
  /** Where reading has to stop for now; never past what has committed. */
  limit(): number
  /** Of the batches, the records from `from` until `until` are meant. */
  take(batches: ReadonlyArray<Uint8Array>, from: number, until: number): void
}

const readOptions = { bytesMax: 256 * 1024 }
const retryMs = 1000

export class ShardFollower {
  private reading = false
  private stopped = false
  private readonly committed: CommittedReader
  private readonly stopListening: () => void

  constructor(
    private readonly shard: Shard,
    private readonly time: Time,
    private readonly run: (effect: Effect.Effect<void>) => void,
    /** The next offset to look at. */
    public position: number,
    private readonly reader: ShardReader
  ) {
    this.committed = new CommittedReader(shard)
    this.stopListening = shard.onCommitted(() => this.wake())
  }

  /** There may be more to read, or room for it. */
  wake(): void {
    if (this.reading || !this.isBehind) return
    this.reading = true
    this.run(this.readOn)
  }

  stop(): void {
    this.stopped = true
    this.stopListening()
  }

  private get isBehind(): boolean {
    return !this.stopped && this.position < this.reader.limit() && this.committed.hasMore(this.position)
  }

  private readonly readOnce: Effect.Effect<void, StorageError | OffsetOutOfRange> = Effect.suspend(() => {
    const from = this.position
    return Effect.map(this.committed.read(from, readOptions), ({ batches, nextOffset }) => {
      // Somebody else went on meanwhile, or all of it is over.
      if (this.stopped || this.position !== from) return
      const until = Math.min(nextOffset, this.reader.limit())
      this.position = until
      this.reader.take(batches, from, until)
    })
  })

  private readonly readOn: Effect.Effect<void> = Effect.whileLoop({
    while: () => this.isBehind,
    body: () => this.readOnce,
    step: () => {}
  }).pipe(
    // More may have committed while the last read ended.
    Effect.andThen(Effect.sync(() => this.rest(0))),
    Effect.catchTag("OffsetOutOfRange", () =>
      Effect.sync(() => {
        // Retention took it away.
        this.position = Math.max(this.position, this.shard.startOffset())
        this.rest(0)
      })
    ),
    Effect.catch((error) =>
      Effect.logError("what was appended to a shard cannot be read for its subscribers; retrying").pipe(
        Effect.annotateLogs({ shard: this.shard.id.topic, from: this.position, reason: error.reason, error: error.message }),
        Effect.andThen(Effect.sync(() => this.rest(retryMs)))
      )
    )
  )

  /** Reading is over; goes on after a while where there is more. */
  private rest(delayMs: number): void {
    this.reading = false
    if (delayMs === 0) this.wake()
    else this.time.after(delayMs, () => this.wake())
  }
}
