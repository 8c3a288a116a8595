/**
 * Finds out whether this node still leads a shard group, by a write to one of the group's shards. A leader that is cut off does not know that it
 * has a successor, so its state may be outdated, but it cannot commit anything.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"

export type Confirmed = (error: StorageError | undefined) => void

export class LeaderCheck {
  private waiting: Array<Confirmed> = []
  private isWriting = false

  /** The write is a tombstone of `key`, which must have no other use in the compacted `shard`. */
  constructor(
    private readonly shard: Shard,
    private readonly key: string,
    private readonly nowMs: () => number
  ) {}

  /** Calls `done` without an error if this node was the leader at the time of the call. Callers share writes, of which one is in flight at most. */
  confirm(done: Confirmed): void {
    this.waiting.push(done)
    if (!this.isWriting) this.write()
  }

  private write(): void {
    const callers = this.waiting
    this.waiting = []
    this.isWriting = callers.length > 0
    if (!this.isWriting) return
    const builder = new RecordBatchBuilder()
    builder.append(this.nowMs(), this.key, undefined)
    this.shard.append(builder.finish(), (error) => {
      this.write()
      for (const done of callers) done(error)
    })
  }
}
