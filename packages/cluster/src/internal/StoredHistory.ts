/**
 * The history of one open partition.
 *
 * Invariant: a fork is durable before `check`, `expose` or `fork` succeeds, so no id of a fork is used that a crash could take back.
 */
import { randomInt } from "node:crypto"
import { rewindsOf } from "@effectmq/metadata/core/histories"
import type { Image } from "@effectmq/metadata/core/Image"
import { firstEpochOf } from "@effectmq/metadata/core/Placement"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Fork, PartitionForks } from "@effectmq/schemas/state/PartitionForks"
import type { PartitionHistory } from "@effectmq/storage/PartitionHistory"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { ForkTable } from "./ForkTable.js"

export const forksMax = 100

const unforked: PartitionForks = { forks: [], rewinds: 0 }

/** At the limit, the second fork also covers the offsets of the first. Those records get other ids, but never the ids of other records. */
const bounded = (forks: ReadonlyArray<Fork>): ReadonlyArray<Fork> => {
  if (forks.length <= forksMax) return forks
  const [first, second, ...rest] = forks
  return [{ ...second, offset: Math.min(first.offset, second.offset) }, ...rest]
}

export class StoredHistory implements PartitionHistory {
  openedAt = Number.POSITIVE_INFINITY
  private row: PartitionForks
  private durableRow: PartitionForks
  /** The log, if it can lose records that readers have seen. */
  private unsynced: Shard | undefined

  constructor(
    private readonly table: ForkTable,
    private readonly key: string,
    private readonly image: () => Image
  ) {
    this.row = this.durableRow = table.get(key) ?? unforked
  }

  forks(): ReadonlyArray<Fork> {
    return this.row.forks
  }

  /** Forks at the end of the log if the log may have been longer. Each opening calls it before anything can be appended. */
  check(topic: Topic, shard: Shard): Effect.Effect<void, StorageError> {
    const end = shard.endOffset()
    const rewinds = rewindsOf(this.image(), topic)
    const hasLostGroup = this.row === unforked && end === 0 && firstEpochOf(topic, shard.id.partition) > 0
    const hasLostTail = end < (this.row.exposedUntil ?? 0)
    if (rewinds !== this.row.rewinds || hasLostGroup || hasLostTail) this.forkAt(end, rewinds)
    this.openedAt = Math.min(this.openedAt, end)
    // The readers of a log in memory find out by themselves that it was emptied, without a sync for each batch.
    this.unsynced = topic.durability === "fsync" || topic.engine === "memory" ? undefined : shard
    return this.store()
  }

  /** Takes the place of `check` in a shared store. That store is never rolled back, and other nodes may append to it in between. */
  share(): void {
    this.openedAt = Number.POSITIVE_INFINITY
    this.unsynced = undefined
  }

  expose(until: number): Effect.Effect<void, StorageError> {
    return Effect.suspend(() => {
      const { row, unsynced } = this
      if (unsynced !== undefined && until > (row.exposedUntil ?? 0))
        this.row = { ...row, exposedUntil: unsynced.committedOffset() }
      return this.store()
    })
  }

  fork(): Effect.Effect<void, StorageError> {
    return Effect.suspend(() => {
      if (Number.isFinite(this.openedAt)) this.forkAt(this.openedAt, this.row.rewinds)
      return this.store()
    })
  }

  private forkAt(offset: number, rewinds: number): void {
    const fork = { id: randomInt(2 ** 47, 2 ** 48), offset, version: this.image().version }
    this.row = { forks: bounded([...this.row.forks, fork]), rewinds }
  }

  private store(): Effect.Effect<void, StorageError> {
    const { row } = this
    if (row === this.durableRow) return Effect.void
    return Effect.map(this.table.store(this.key, row), () => {
      this.durableRow = row
    })
  }
}
