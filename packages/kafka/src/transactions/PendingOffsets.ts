/**
 * The offsets that open transactions commit for the consumer groups of one tenant in one shard group. They are kept beside the groups, and
 * given to them when their transaction commits.
 *
 * Invariant: an offset is pending from before its write is answered until the group has it durably, or it is durably dropped.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import type { OffsetPlace } from "../groups/core/GroupOffsets.js"
import type { TransactionOptions } from "../options/TransactionOptions.js"
import { afterWrites } from "../groups/afterWrites.js"
import type { CoordinatorLog, Written } from "../groups/CoordinatorLog.js"
import { limits } from "../limits.js"
import { decodePending, encodeKey, encodePending, type PendingCommit, type PendingOffset } from "./core/TransactionRecords.js"

interface Kept extends PendingCommit {
  /** Of `offsets`. */
  readonly places: ReadonlySet<string>
  readonly sizeBytes: number
}

const placeOf = (topic: string, partition: number): string => `${partition}/${topic}`

const keptOf = (groupId: string, commit: PendingCommit, value: Uint8Array): Kept => ({
  ...commit,
  places: new Set(commit.offsets.map(({ partition, topic }) => placeOf(topic, partition))),
  sizeBytes: groupId.length + value.length + 128 * commit.offsets.length
})

export class PendingOffsets {
  private readonly byGroup = new Map<string, Map<number, Kept>>()
  private sizeBytes = 0

  constructor(
    private readonly log: CoordinatorLog,
    private readonly options: () => Pick<TransactionOptions, "bytesMax">,
    private readonly memory: Allowance
  ) {}

  /** A record of the log. */
  restore(groupId: string, producerId: number, value: Uint8Array | undefined): void {
    this.set(groupId, producerId, value && keptOf(groupId, decodePending(value), value))
  }

  has(groupId: string, topic: string, partition: number): boolean {
    for (const { places } of this.byGroup.get(groupId)?.values() ?? []) if (places.has(placeOf(topic, partition))) return true
    return false
  }

  hasGroup(groupId: string): boolean {
    return this.byGroup.has(groupId)
  }

  /** Deletes offsets of the group from all open transactions. Without `places` it deletes all of them. */
  remove(groupId: string, places: ReadonlyArray<OffsetPlace> | undefined, done: Written): void {
    const gone = places && new Set(places.map(({ partition, topic }) => placeOf(topic, partition)))
    const transactions = [...(this.byGroup.get(groupId) ?? [])]
    const written = afterWrites(transactions.length + 1, done)
    for (const [producerId, before] of transactions) {
      const offsets = before.offsets.filter(({ partition, topic }) => gone?.has(placeOf(topic, partition)) === false)
      const commit = { serial: before.serial, offsets }
      const value = offsets.length === 0 ? undefined : encodePending(commit)
      this.set(groupId, producerId, value && keptOf(groupId, commit, value))
      this.log.write([[encodeKey({ kind: "pending", groupId, producerId }), value]], written)
    }
    written(undefined)
  }

  /** False where there is no room for them; else `done` follows. */
  add(groupId: string, producerId: number, { offsets, serial }: PendingCommit, done: Written): boolean {
    const before = this.byGroup.get(groupId)?.get(producerId)
    const all = [...(before?.serial === serial ? before.offsets : []), ...offsets]
    const commit = { serial, offsets: [...new Map(all.map((one) => [placeOf(one.topic, one.partition), one])).values()] }
    const value = encodePending(commit)
    const kept = keptOf(groupId, commit, value)
    const totalBytes = this.sizeBytes + kept.sizeBytes - (before?.sizeBytes ?? 0)
    const { bytesMax = limits.transactionsBytesMax } = this.options()
    if (kept.sizeBytes > limits.commitBytesMax || totalBytes > this.memory.capped(bytesMax)) return false
    this.set(groupId, producerId, kept)
    this.log.write([[encodeKey({ kind: "pending", groupId, producerId }), value]], done)
    return true
  }

  /** The transaction has ended. `commit` stores its offsets in the group; without it they are dropped. May be called again. */
  settle(
    groupId: string,
    producerId: number,
    serial: number,
    commit: ((offsets: ReadonlyArray<PendingOffset>, done: Written) => void) | undefined,
    done: Written
  ): void {
    const current = () => this.byGroup.get(groupId)?.get(producerId)
    const kept = current()
    if (kept === undefined || kept.serial > serial) return done(undefined)
    const drop = (failure?: StorageError) => {
      if (failure !== undefined || current()?.serial !== kept.serial) return done(failure)
      this.log.write([[encodeKey({ kind: "pending", groupId, producerId }), undefined]], (error) => {
        if (error === undefined && current()?.serial === kept.serial) this.set(groupId, producerId, undefined)
        done(error)
      })
    }
    if (commit !== undefined && kept.serial === serial) commit(kept.offsets, drop)
    else drop()
  }

  /** Drops what is older: its coordinator's log must have been lost, and the group would never be stable again. */
  expire(beforeMs: number): void {
    for (const [groupId, byProducer] of this.byGroup) {
      for (const [producerId, { offsets, serial }] of byProducer) {
        if (offsets.every(({ committed }) => committed.committedMs < beforeMs))
          this.settle(groupId, producerId, serial, undefined, () => {})
      }
    }
  }

  private set(groupId: string, producerId: number, kept: Kept | undefined): void {
    const byProducer = this.byGroup.get(groupId) ?? new Map<number, Kept>()
    this.sizeBytes += (kept?.sizeBytes ?? 0) - (byProducer.get(producerId)?.sizeBytes ?? 0)
    if (kept === undefined) byProducer.delete(producerId)
    else byProducer.set(producerId, kept)
    if (byProducer.size === 0) this.byGroup.delete(groupId)
    else this.byGroup.set(groupId, byProducer)
  }
}
