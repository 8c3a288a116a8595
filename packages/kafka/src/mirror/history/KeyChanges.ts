/**
 * Collects the last committed record of each key in a range of a log. Only a hash of each key is kept, so memory does not depend on its size.
 */
import { batchIsControl, batchIsTransactional, batchProducerId, batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { isAbortMarker } from "@effectmq/schemas/record/TransactionMarker"
import { decompressBatchAsync } from "@effectmq/storage/DecompressBatch"

export interface KeyChange {
  readonly offset: number
  readonly isTombstone: boolean
}

export type ChangesByKey = Map<number, KeyChange>

/** All records without a key have this hash. They never replace each other. */
export const noKey = -1

/** Combines two multiplicative hashes into 52 bits. */
const keyHashOf = ({ bytes, keyEnd, keyStart }: RecordCursor): number => {
  if (keyEnd < keyStart) return noKey
  let [low, high] = [0x811c9dc5, 0x2545f491]
  for (let at = keyStart; at < keyEnd; at++) {
    low = Math.imul(low ^ bytes[at], 0x9e3779b1)
    low ^= low >>> 15
    high = Math.imul(high ^ bytes[at], 0x85ebca6b)
    high ^= high >>> 13
  }
  return (high >>> 12) * 2 ** 32 + (low >>> 0)
}

/** Visits the records of a batch from an offset on. Markers are not visited. */
export const forEachChange = async (batch: Uint8Array, from: number, visit: (key: number, change: KeyChange) => void) => {
  if (batchIsControl(batch) || batchRecordCount(batch) === 0) return
  for (const cursor = new RecordCursor(await decompressBatchAsync(batch)); cursor.next();) {
    const { offset, valueEnd, valueStart } = cursor
    if (offset >= from) visit(keyHashOf(cursor), { offset, isTombstone: valueEnd < valueStart })
  }
}

export const isMarker = (batch: Uint8Array): boolean => batchIsControl(batch) && batchIsTransactional(batch)

/** Compaction empties a marker only after it has removed all records of the transaction. */
export const isCommitMarker = (marker: Uint8Array): boolean => batchRecordCount(marker) > 0 && !isAbortMarker(marker)

export class KeyChanges {
  readonly committed: ChangesByKey = new Map()
  /** The changes of the transactions whose markers have not been seen. */
  readonly openByProducer = new Map<number, ChangesByKey>()

  get size(): number {
    return [...this.openByProducer.values()].reduce((sum, { size }) => sum + size, this.committed.size)
  }

  has(key: number): boolean {
    if (this.committed.has(key)) return true
    for (const changes of this.openByProducer.values()) if (changes.has(key)) return true
    return false
  }

  /** Batches must be added in the order of their offsets. */
  async add(batch: Uint8Array, from: number, isWanted: (key: number) => boolean): Promise<void> {
    const producerId = batchProducerId(batch)
    if (isMarker(batch)) return this.endTransaction(producerId, isCommitMarker(batch))
    const changes = batchIsTransactional(batch) ? (this.openByProducer.get(producerId) ?? new Map()) : this.committed
    await forEachChange(batch, from, (key, change) => isWanted(key) && changes.set(key, change))
    if (changes !== this.committed && changes.size > 0) this.openByProducer.set(producerId, changes)
  }

  endTransaction(producerId: number, isCommit: boolean): void {
    const changes = this.openByProducer.get(producerId)
    this.openByProducer.delete(producerId)
    if (!isCommit) return
    for (const [key, change] of changes ?? [])
      if (change.offset > (this.committed.get(key)?.offset ?? -1)) this.committed.set(key, change)
  }

  /** Drops the changes of a key that a committed record at this offset replaces. */
  forget(key: number, offset: number): void {
    this.committed.delete(key)
    for (const [producerId, changes] of this.openByProducer) {
      if ((changes.get(key)?.offset ?? offset) < offset) changes.delete(key)
      if (changes.size === 0) this.openByProducer.delete(producerId)
    }
  }
}
