/**
 * Decides whether a source that lacks the copy's last batch still has the history that was copied. Compaction removes such batches, but so
 * does a restore or a truncation after which the source has grown again.
 *
 * The last batch that both sides have proves the history up to its end. Each later record of the copy's range exists on one side only, and
 * compaction must explain why the other side lacks it:
 *
 * - The source has a later committed record of its key beyond the copy's end, or the same side has one that is itself explained.
 * - It belongs to an aborted transaction. If it is a marker, the records of its transaction are compared too.
 * - It is a tombstone, and the other side has no value of its key either.
 *
 * If the check passes, every key has the same last value on both sides once the copy has caught up. The work is linear in the size of the logs.
 */
import {
  batchBaseOffset,
  batchEndOffset,
  batchIsTransactional,
  batchProducerId,
  batchRecordCount
} from "@effectmq/schemas/record/RecordBatch"
import { type ChangesByKey, forEachChange, isCommitMarker, isMarker, KeyChanges, noKey } from "./KeyChanges.js"
import { chunksOf, commonEndOf, Diverged, type LocalLog, type LogReader, restored, Undecided } from "./LogReader.js"

export interface Histories {
  /** Its start must not be below that of the source. */
  readonly local: LocalLog
  readonly source: LogReader
  /** Whether the source has a record of this producer's transaction that is open at the copy's end. */
  hasRecordsOfOpen(producerId: number): Promise<boolean>
  /** The copy has been behind for so long that the source may have written a tombstone and removed it again. */
  readonly isOverdue: boolean
  /** The keys that one pass may hold in memory. */
  readonly keysMax?: number
}

/** A key takes about 100 bytes. */
const keysMaxDefault = 200_000
/** If the keys do not fit into memory, they are divided among this many passes. */
const passCounts = [1, 4, 16]
const firstWindowOffsets = 1024

class TooManyKeys extends Error {}

/** Searches backwards in windows of growing size. Returns the copy's start if the two sides have no batch in common. */
const findCommonEnd = async ({ local, source }: Histories): Promise<number> => {
  for (let until = local.endOffset, size = firstWindowOffsets; until > local.startOffset; size *= 4) {
    const from = Math.max(local.startOffset, until - size)
    let commonEnd = 0
    for await (const batches of chunksOf(source, from, until)) commonEnd = Math.max(commonEnd, await commonEndOf(local, batches))
    if (commonEnd > 0) return commonEnd
    until = from
  }
  return local.startOffset
}

/** A restored source may have ended a transaction in another way, so the comparison includes those that end after the common batch. */
const findComparisonStart = async ({ local, source }: Histories, commonEnd: number): Promise<number> => {
  const ending = new Set<number>()
  for await (const batches of chunksOf(local.read, commonEnd, local.endOffset))
    for (const marker of batches.filter(isMarker)) ending.add(batchProducerId(marker))
  let start = commonEnd
  // Either side may have removed the first records of such a transaction as aborted.
  for (const read of ending.size === 0 ? [] : [local.read, source]) {
    const firstOffsetsByProducer = new Map<number, number>()
    for await (const batches of chunksOf(read, local.startOffset, commonEnd)) {
      for (const batch of batches.filter((one) => batchIsTransactional(one) && ending.has(batchProducerId(one)))) {
        const producerId = batchProducerId(batch)
        if (isMarker(batch)) firstOffsetsByProducer.delete(producerId)
        else if (!firstOffsetsByProducer.has(producerId)) firstOffsetsByProducer.set(producerId, batchBaseOffset(batch))
      }
    }
    const [first = start] = firstOffsetsByProducer.values()
    start = Math.min(start, first)
  }
  return Math.max(start, local.startOffset)
}

/** Drops the keys whose last committed record is the same on both sides. */
const dropEqual = (here: KeyChanges, there: KeyChanges): void => {
  for (const [key, { offset }] of here.committed)
    if (there.committed.get(key)?.offset === offset) for (const side of [here, there]) side.forget(key, offset)
}

/** Returns the records from `from` up to the copy's end that no later record of the source replaces. */
const unreplacedOf = async (histories: Histories, from: number, isWanted: (key: number) => boolean) => {
  const { keysMax = keysMaxDefault, local, source } = histories
  const [here, there, later] = [new KeyChanges(), new KeyChanges(), new KeyChanges()]
  const checkSize = () => {
    if (here.size + there.size + later.size > keysMax) throw new TooManyKeys()
  }
  for await (const batches of chunksOf(local.read, from, local.endOffset)) {
    for (const batch of batches) {
      await here.add(batch, from, isWanted)
      checkSize()
    }
  }

  // The mirror aborts an open transaction at a gap if the source has none of its records (`withLostMarkers`).
  const mayBeLost = new Set(here.openByProducer.keys())
  let nextOffset = local.endOffset
  const takeLater = async (batch: Uint8Array) => {
    const [producerId, isEmpty] = [batchProducerId(batch), batchRecordCount(batch) === 0]
    if (batchBaseOffset(batch) > nextOffset || (isEmpty && producerId < 0)) {
      for (const id of mayBeLost) if (!(await histories.hasRecordsOfOpen(id))) here.endTransaction(id, false)
      mayBeLost.clear()
    }
    nextOffset = batchEndOffset(batch)
    if (!isEmpty) mayBeLost.delete(producerId)
    if (isMarker(batch) && (here.openByProducer.has(producerId) || there.openByProducer.has(producerId))) {
      for (const side of [here, there]) side.endTransaction(producerId, isCommitMarker(batch))
      dropEqual(here, there)
    }
    await later.add(batch, local.endOffset, (key) => key !== noKey && (here.has(key) || there.has(key)))
    for (const [key, { offset }] of later.committed) for (const side of [here, there, later]) side.forget(key, offset)
  }
  for await (const batches of chunksOf(source, from, local.endOffset)) {
    for (const batch of batches) {
      await there.add(batch, from, isWanted)
      checkSize()
    }
  }
  dropEqual(here, there)
  for await (const batches of here.size + there.size === 0 ? [] : chunksOf(source, local.endOffset)) {
    for (const batch of batches) {
      await takeLater(batch)
      checkSize()
    }
    if (here.size + there.size === 0) break
  }
  return { here, there }
}

/** Compaction removes a tombstone only after all earlier records of its key. */
const checkDeleted = async (read: LogReader, range: { from: number; until: number }, tombstones: ChangesByKey) => {
  if (tombstones.size === 0) return
  for await (const batches of chunksOf(read, range.from, range.until)) {
    for (const batch of batches) {
      await forEachChange(batch, range.from, (key, { isTombstone }) => {
        const offset = isTombstone ? undefined : tombstones.get(key)?.offset
        if (offset !== undefined) throw new Diverged(`only one side has deleted a key at offset ${offset}, ${restored}`)
      })
    }
  }
}

/** Returns the offset of a record without a key that only one side has, if there is one. */
const checkKeys = async (histories: Histories, from: number, isWanted: (key: number) => boolean) => {
  const { local, source } = histories
  const { here, there } = await unreplacedOf(histories, from, isWanted)
  let keylessOffset: number | undefined
  const report = (name: string, key: number, offset: number) => {
    if (key === noKey) keylessOffset = offset
    else
      throw new Diverged(
        `only ${name} has the record at offset ${offset}, and no later record replaces it, ${restored}, or a tombstone has expired`
      )
  }
  for (const [name, side, other] of [
    ["the copy", here, there],
    ["the source", there, here]
  ] as const) {
    for (const [key, { isTombstone, offset }] of side.committed) if (!isTombstone || key === noKey) report(name, key, offset)
    for (const [producerId, changes] of side.openByProducer)
      for (const [key, { offset }] of changes)
        if (other.openByProducer.get(producerId)?.get(key)?.offset !== offset) report(name, key, offset)
    side.committed.delete(noKey)
  }
  for (const key of here.committed.keys()) if (there.committed.delete(key)) here.committed.delete(key)
  const common = { from: local.startOffset, until: from }
  await checkDeleted(source, common, here.committed)
  await checkDeleted(local.read, common, there.committed)
  return keylessOffset
}

/** An expired tombstone of another history leaves only a gap in the source's offsets. */
const checkNoGap = async ({ local, source }: Histories, commonEnd: number): Promise<void> => {
  let count = 0
  for await (const batches of chunksOf(source, commonEnd, local.endOffset))
    for (const batch of batches) count += batchRecordCount(batch)
  if (count < local.endOffset - commonEnd)
    throw new Undecided(
      `the copy was behind for longer than delete.retention.ms, and the source lacks offsets from ${commonEnd} on`
    )
}

/** Throws `Diverged` or `Undecided` unless compaction explains every difference between the two logs. */
export const checkHistory = async (histories: Histories): Promise<void> => {
  const commonEnd = await findCommonEnd(histories)
  if (commonEnd >= histories.local.endOffset) return
  const from = await findComparisonStart(histories, commonEnd)
  for (const passCount of passCounts) {
    let keylessOffset: number | undefined
    try {
      for (let pass = 0; pass < passCount; pass++) {
        const found = await checkKeys(histories, from, (key) => Math.abs(key) % passCount === pass)
        keylessOffset ??= found
      }
    } catch (error) {
      if (error instanceof TooManyKeys) continue
      throw error
    }
    if (keylessOffset === undefined) return histories.isOverdue ? checkNoGap(histories, commonEnd) : undefined
    // Kafka's compaction drops the records without a key that a topic received before it was compacted.
    throw new Undecided(`only one side has the record at offset ${keylessOffset}, which has no key`)
  }
  throw new Undecided(`the two sides have no record in common from offset ${commonEnd} on, and too many keys to compare`)
}
