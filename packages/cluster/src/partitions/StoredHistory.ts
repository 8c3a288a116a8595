/**
 * The history of one open partition.
 *
 * Invariants
 * - A fork is durable before `check`, `expose` or `fork` succeeds, so no id of a fork is used that a crash could take back.
 * - The forks are in the group's `ForkTable`. In an object store they are also in the shard's `ForkSlot`, where another group finds them.
 * - Once openings are recorded, each one is durable before anything is appended. A list that could miss one is dropped.
 */
import { randomInt } from "node:crypto"
import { reductionOf, rewindsOf } from "@effectmq/metadata/core/cluster/histories"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { firstEpochOf } from "@effectmq/metadata/core/placement/Placement"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Fork, Opening, PartitionForks } from "@effectmq/schemas/state/PartitionForks"
import type { PartitionHistory } from "@effectmq/storage/ports/PartitionHistory"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { ForkTable } from "./ForkTable.js"

export const forksMax = 100
export const openingsMax = 32

const newId = (): number => randomInt(2 ** 47, 2 ** 48)

export const unforked: PartitionForks = { forks: [], rewinds: 0 }

/** At the limit, the second fork also covers the offsets of the first. Those records get other ids, but never the ids of other records. */
const bounded = (forks: ReadonlyArray<Fork>): ReadonlyArray<Fork> => {
  if (forks.length <= forksMax) return forks
  const [first, second, ...rest] = forks
  // A target that needs a private fork finds its divergence again.
  if (first.within !== undefined) return [second, ...rest]
  return [{ id: second.id, offset: Math.min(first.offset, second.offset), version: second.version }, ...rest]
}

const haveSameForks = ({ forks }: PartitionForks, { forks: others }: PartitionForks): boolean =>
  forks.length === others.length && forks.every(({ id, version }, at) => id === others[at].id && version === others[at].version)

export class StoredHistory implements PartitionHistory {
  openedAt = Number.POSITIVE_INFINITY
  private row: PartitionForks
  private durableRow: PartitionForks
  /** The log, as it was last opened. */
  private shard: Shard | undefined
  /** The log, if it can lose records that readers have seen. */
  private unsynced: Shard | undefined
  /** A rollback of the data directory does not affect a shared store, and it empties a log in memory. */
  private canRollBack = false
  /** Whether a crash would lose the latest opening. */
  private isOpeningPending = false

  constructor(
    private readonly table: ForkTable,
    private readonly key: string,
    private readonly image: () => Image,
    private readonly groupId: number | undefined
  ) {
    this.row = this.durableRow = table.get(key) ?? unforked
  }

  forks(): ReadonlyArray<Fork> {
    return this.row.forks
  }

  /** Whether a crash would lose the newest fork, or the latest opening. It would then move to a later offset, so nothing may be appended. */
  get isForkPending(): boolean {
    if (this.isOpeningPending) return true
    return this.row.forks !== this.durableRow.forks && !haveSameForks(this.shard?.forkSlot?.()?.read() ?? unforked, this.row)
  }

  /**
   * Forks at the end of the log if the log may have been longer. Each opening calls it before anything can be appended.
   * `isShared`: other nodes can take the partition over with all its records.
   */
  check(topic: Topic, shard: Shard, isShared: boolean): Effect.Effect<void, StorageError> {
    const isFirst = this.shard === undefined
    if (shard !== this.shard) this.adopt(shard.forkSlot?.()?.read())
    this.shard = shard
    this.canRollBack = !isShared && topic.engine !== "memory"
    const end = shard.endOffset()
    const rewinds = rewindsOf(this.image(), topic)
    const isUnforked = this.row.forks.length === 0 && this.row.exposedUntil === undefined
    const hasLostGroup = !isShared && isUnforked && end === 0 && firstEpochOf(topic, shard.id.partition) > 0
    const hasLostTail = end < (this.row.exposedUntil ?? 0)
    const reduction = reductionOf(this.image(), this.groupId, topic)
    const isReduced = reduction !== (this.row.reduction ?? 0)
    if (isReduced) this.row = { ...this.row, reduction }
    if (isFirst || !this.canRollBack) this.addOpening(end)
    if (rewinds !== this.row.rewinds || hasLostGroup || hasLostTail || (isReduced && !isShared)) this.forkAt(end, rewinds)
    // Other nodes may append to a shared store between two openings, so no position proves a rollback there.
    this.openedAt = isShared ? Number.POSITIVE_INFINITY : Math.min(this.openedAt, end)
    // The readers of a log in memory find out by themselves that it was emptied, without a sync for each batch.
    this.unsynced = isShared || topic.durability === "fsync" || topic.engine === "memory" ? undefined : shard
    return this.row === unforked && this.durableRow === unforked ? Effect.void : this.store()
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

  forkPrivately(offset: number, within: number, wantedId: number | undefined): Effect.Effect<Fork, StorageError> {
    return Effect.suspend(() => {
      const { row } = this
      const id = wantedId === undefined || row.forks.some((fork) => fork.id === wantedId) ? newId() : wantedId
      const fork = { id, offset, version: this.image().version, within }
      this.row = { ...row, forks: bounded([...row.forks, fork]) }
      return Effect.as(this.store(), fork)
    })
  }

  openings(): ReadonlyArray<Opening> {
    return this.row.openings ?? []
  }

  recordOpenings(): Effect.Effect<void> {
    return Effect.suspend(() => {
      if (this.row.openings !== undefined || !this.canRollBack) return Effect.void
      this.row = { ...this.row, openings: [{ id: newId(), offset: this.openedAt }] }
      // A full disk must not stop a connector that has nothing to send. `expose` repeats this write.
      return Effect.ignore(this.store())
    })
  }

  /** It replaces an opening at the same offset, because a copy from that time may since have had other records under the earlier id. */
  private addOpening(end: number): void {
    const { openings, ...rest } = this.row
    if (openings === undefined) return
    const all = [...openings.filter(({ offset }) => offset < end), { id: newId(), offset: end }]
    this.row = this.canRollBack ? { ...rest, openings: all.slice(-openingsMax) } : rest
    this.isOpeningPending = true
  }

  private forkAt(offset: number, rewinds: number): void {
    const fork = { id: newId(), offset, version: this.image().version }
    this.row = { forks: bounded([...this.row.forks, fork]), rewinds, reduction: this.row.reduction, openings: this.row.openings }
  }

  /** Forks that are stored with the records replace the group's own row, which a takeover or a restore may have outdated. */
  private adopt(stored: PartitionForks | undefined): void {
    if (stored === undefined || haveSameForks(stored, this.row)) return
    // A restore sets the version of the metadata back. A fork must not seem newer than the connectors that are defined afterwards.
    const { version } = this.image()
    const forks = stored.forks.map((fork) => ({ ...fork, version: Math.min(fork.version, version) }))
    this.row = { forks, rewinds: stored.rewinds, reduction: this.row.reduction }
  }

  /** Writes the row wherever it is not durable yet. */
  store(): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const { row } = this
      const slot = row.forks.length === 0 ? undefined : this.shard?.forkSlot?.()
      if (slot !== undefined && !haveSameForks(slot.read() ?? unforked, row))
        yield* slot.write({ forks: row.forks, rewinds: row.rewinds })
      // The row may have changed during that write, and an older row must not overwrite a newer one.
      if (this.row.forks !== row.forks) return yield* this.store()
      const latest = this.row
      if (latest === this.durableRow) return
      yield* this.table.store(this.key, latest)
      this.durableRow = latest
      this.isOpeningPending = false
    })
  }
}
