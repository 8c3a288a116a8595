/**
 * Copies one partition of the source, up to its high watermark. Open and aborted transactions are copied with their markers.
 *
 * Invariants
 * - The position is the partition's own end, so there is no checkpoint to lose. A batch is appended only at its own offset.
 * - After every change of the connection or of the source's leader epoch, the last local batches are fetched again and compared. Nothing
 *   is appended or trimmed until they agree, because the source may have been restored or truncated meanwhile.
 * - A copy that has been incomplete for longer than `delete.retention.ms` takes nothing that the source has compacted, because tombstones
 *   for its own records may be gone.
 */
import { batchBaseOffset, batchEndOffset, batchProducerId, batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import { agreedNowMs } from "@effectmq/schemas/time/NodeClock"
import { withChecked } from "@effectmq/storage/CheckedBatch"
import { asCopy } from "@effectmq/storage/CopiedWrites"
import { denseBatches } from "@effectmq/storage/denseBatches"
import { compacts } from "@effectmq/storage/Shard"
import { tombstoneRetentionMsOf } from "@effectmq/storage/TopicShard"
import { isAtReserve, reserveReached } from "@effectmq/storage/withinReserve"
import type { Partition } from "../../topics/Partition.js"
import { firstDifference, wholeBatches } from "./batches.js"
import { storedCompleteAtMs } from "./completeness.js"
import { withLostMarkers } from "./lostMarkers.js"
import type { MirrorContext } from "./MirrorContext.js"

/** The source's log contradicts the copy. */
export class Diverged extends Error {}

export interface FetchedPartition {
  readonly highWatermark: number
  readonly logStartOffset: number
  readonly records: Buffer | null
}

/** Compaction may have removed the last batch from the source, so more of a compacted log is compared. */
const comparedOffsetsIfCompacted = 1000
const compareBytesMax = 1024 * 1024
const snapshotPollMs = 5
/** Each 2^31 offsets of a gap take an empty batch, and all of them are in memory at once. */
const gapOffsetsMax = 2 ** 46

const restored = "so the source was restored or truncated"

/** Appends the batches, which must continue the partition, and resolves once all are durable. */
export const appendAtOffsets = (partition: Partition, batches: ReadonlyArray<Uint8Array>): Promise<void> =>
  new Promise((resolve, reject) => {
    let waitingCount = 1
    let failure: Error | undefined
    const finish = () => {
      if (--waitingCount > 0) return
      if (failure === undefined) resolve()
      else reject(failure)
    }
    for (const batch of batches) {
      const offset = batchBaseOffset(batch)
      if (offset !== partition.shard.endOffset()) {
        failure = new Error(`a batch at offset ${offset} does not continue the partition`)
        break
      }
      waitingCount++
      const given = withChecked(batch, () =>
        partition.appendCopy(batch, (error, storedAt) => {
          if (error === undefined && storedAt !== offset) failure = new Diverged(`offset ${offset} was stored at ${storedAt}`)
          failure ??= error
          finish()
        })
      )
      if (given < 0) break
    }
    finish()
  })

/** Resolves once the partition durably knows no producers and no open transactions. */
export const forgetProducers = async ({ producers }: Partition): Promise<void> => {
  if (producers.unrecoveredOffset !== undefined) throw new Error("the partition waits for its tier")
  producers.forgetProducers()
  while (producers.savingCount > 0) await new Promise((resolve) => setTimeout(resolve, snapshotPollMs))
  if (!producers.isKept) throw new Error("the snapshot of the partition's producers could not be stored")
}

export class PartitionCopy {
  readonly openedAtMs = performance.now()
  /** A fetch or its append is under way. */
  isBusy = false
  problem: string | undefined
  /** On the monotonic clock, like `caughtUpAtMs`. */
  retryAtMs = 0
  /** The copy has everything that the source had at this time. */
  caughtUpAtMs = performance.now()
  /** The same by the cluster's clock, and only as far as this owner has seen it. An empty copy counts as complete. */
  completeAtMs = 0
  contact: { readonly endOffset: number; readonly atMs: number } | undefined
  skippedCount = 0
  /** The next offset to fetch. It is below the local end while batches are compared. */
  private position = 0
  private link: { readonly connection: object; readonly leaderEpoch: number } | undefined
  /** The next fetch only asks whether the source has the local end at all. */
  private isProbingEnd = false
  private target: { readonly endOffset: number; readonly atMs: number; readonly askedAtMs: number } | undefined
  /** When the last fetch began, by the cluster's clock. Its answer may be read much later, if the process is suspended. */
  private askedAtMs = 0
  /** The current link has shown a record that the copy has too, or has added one. */
  private hasCommonRecord = false

  constructor(
    private readonly context: MirrorContext,
    readonly partition: Partition
  ) {}

  get lag(): number {
    return Math.max(0, (this.contact?.endOffset ?? 0) - this.partition.shard.committedOffset())
  }

  /** The offset for the next fetch over this connection. */
  async nextOffset(connection: object, leaderEpoch: number): Promise<number> {
    const { shard } = this.partition
    if (shard.endOffset() !== shard.committedOffset()) throw new Error("earlier writes to the partition are not durable yet")
    if (isAtReserve(shard)) throw reserveReached
    if (this.link?.connection !== connection || this.link.leaderEpoch !== leaderEpoch) {
      this.position = await this.comparisonStart()
      this.link = { connection, leaderEpoch }
      this.isProbingEnd = false
      this.hasCommonRecord = false
    }
    this.askedAtMs = Math.floor(agreedNowMs())
    return this.isProbingEnd ? shard.endOffset() : this.position
  }

  /** After a failure, the next fetch begins with a comparison. */
  distrust(): void {
    this.link = undefined
  }

  /** The source has refused the last offset. It has the offsets from `startOffset` up to `endOffset`. */
  takeRange(startOffset: number, endOffset: number): void {
    const localEnd = this.partition.shard.endOffset()
    if (endOffset < localEnd)
      throw new Diverged(`it ends at offset ${localEnd} here and at ${endOffset} in the source, ${restored}`)
    if (this.isProbingEnd || this.position >= startOffset) this.distrust()
    else this.position = startOffset
  }

  /** `fetchAt` fetches this partition once more, from the same broker. */
  async take(fetched: FetchedPartition, fetchAt: (offset: number) => Promise<Buffer>): Promise<void> {
    const { producers, shard } = this.partition
    const localEnd = shard.endOffset()
    if (this.isProbingEnd) return this.distrust()
    const batches = wholeBatches(fetched.records ?? Buffer.alloc(0))
    const reached = Math.max(this.position, batches.length === 0 ? 0 : batchEndOffset(batches[batches.length - 1]))
    if (reached - localEnd > gapOffsetsMax) throw new Error(`the source continues at offset ${reached}, which is too far ahead`)
    const known = batches.filter((batch) => batchBaseOffset(batch) < localEnd)
    await this.compare(known)
    this.hasCommonRecord ||= known.some((batch) => batchRecordCount(batch) > 0)
    if (reached < localEnd) {
      // A new leader's high watermark can be behind for a moment. Only its log's end shows a truncation.
      this.isProbingEnd = batches.length === 0 && fetched.highWatermark <= this.position
      this.position = reached
      return
    }
    // The source's start may be in the middle of a batch for which the response had no room.
    if (batches.length === 0 && reached < fetched.highWatermark) return this.noteProgress(fetched.highWatermark)
    const fresh = batches.slice(known.length)
    const resumesAt = Math.min(fetched.logStartOffset, fresh.length === 0 ? reached : batchBaseOffset(fresh[0]))
    const filled = denseBatches(fresh, localEnd, reached)
    if (Math.max(shard.startOffset(), fetched.logStartOffset) >= localEnd) this.completeAtMs = this.askedAtMs
    else this.checkTombstones(filled)
    if (resumesAt > localEnd && localEnd > 0) await this.abandonBefore(resumesAt)
    const hasRecords = async (producerId: number, firstOffset: number): Promise<boolean> => {
      const isOfTransaction = (batch: Buffer) =>
        batchProducerId(batch) === producerId && batchBaseOffset(batch) < localEnd && batchRecordCount(batch) > 0
      for (let from = Math.max(firstOffset, fetched.logStartOffset); from < localEnd; ) {
        const found = wholeBatches(await fetchAt(from))
        if (found.some(isOfTransaction)) return true
        const next = found.length === 0 ? from : batchEndOffset(found[found.length - 1])
        if (next <= from) throw new Error(`the source has returned nothing for offset ${from}`)
        from = next
      }
      return false
    }
    const open = producers.transactions.firstOffsetsByProducer
    const dense = await withLostMarkers(filled, open, hasRecords)
    if (dense === undefined)
      throw new Diverged(`the source has compacted away the markers of transactions that are open at offset ${localEnd}`)
    if (!this.context.isCopying) return
    await appendAtOffsets(this.partition, dense)
    this.position = reached
    this.hasCommonRecord ||= fresh.length > 0
    await this.trim(Math.min(fetched.logStartOffset, reached))
    this.noteProgress(fetched.highWatermark)
  }

  /** Throws if compaction may have removed tombstones from these batches, or all the records that would have shown a truncation. */
  private checkTombstones(batches: ReadonlyArray<Buffer>): void {
    const isCompacted = (batch: Buffer) => batchRecordCount(batch) < batchEndOffset(batch) - batchBaseOffset(batch)
    if (batches.length === 0 || (this.hasCommonRecord && !batches.some(isCompacted))) return
    const { index, shard, topic } = this.partition
    const copied = this.context.copiedTopics().get(topic.name)
    if (copied === undefined) throw new Error("the topic is not in the mirror any more")
    const completeAtMs = Math.max(this.completeAtMs, storedCompleteAtMs(copied, index))
    if (agreedNowMs() - completeAtMs <= tombstoneRetentionMsOf(copied.topic)) return
    throw new Diverged(
      `the copy was behind for longer than delete.retention.ms, and the source has compacted its log at offset ${shard.endOffset()}, so deletions may be missing`
    )
  }

  /** The offset of the last local batch that has records, or an earlier one. */
  private async comparisonStart(): Promise<number> {
    const { shard, topic } = this.partition
    const endOffset = shard.endOffset()
    for (let distance = compacts(topic.cleanup) ? comparedOffsetsIfCompacted : 1; ; distance *= 2) {
      const from = Math.max(shard.startOffset(), endOffset - distance)
      if (from === shard.startOffset()) return from
      const { batches } = await this.context.host.run(shard.read(from, { bytesMax: 1 }))
      if (batches.some((batch) => batchRecordCount(batch) > 0)) return from
    }
  }

  private async compare(remote: ReadonlyArray<Buffer>): Promise<void> {
    const { shard } = this.partition
    if (remote.length === 0) return
    const last = remote[remote.length - 1]
    const differsAt = (offset: number) => new Diverged(`the source has other records at offset ${offset}, ${restored}`)
    if (batchEndOffset(last) > shard.endOffset() && batchRecordCount(last) > 0) throw differsAt(batchBaseOffset(last))
    const until = Math.min(batchEndOffset(last), shard.committedOffset())
    for (let from = batchBaseOffset(remote[0]); Math.max(from, shard.startOffset()) < until; ) {
      const read = shard.read(Math.max(from, shard.startOffset()), { bytesMax: compareBytesMax })
      const { batches, nextOffset } = await this.context.host.run(read)
      const offset = await firstDifference(batches, remote)
      if (offset !== undefined) throw differsAt(offset)
      from = nextOffset
    }
  }

  /** The source has deleted records that were not copied. They may have included markers, so the older local records must go first. */
  private async abandonBefore(offset: number): Promise<void> {
    const { index, shard, topic } = this.partition
    const from = shard.endOffset()
    await this.trim(from)
    if (!this.context.isCopying) return
    await forgetProducers(this.partition)
    this.skippedCount += offset - from
    const fields = { topic: topic.name, partition: index, from, to: offset }
    this.context.log("warn", "the source has deleted records before a mirror copied them", fields)
  }

  private async trim(offset: number): Promise<void> {
    const { producers, shard } = this.partition
    if (offset <= shard.startOffset() || !this.context.isCopying) return
    producers.beforeTrim(offset)
    await this.context.host.run(asCopy(() => shard.trim(offset)))
  }

  private noteProgress(highWatermark: number): void {
    const localEnd = this.partition.shard.committedOffset()
    const current = { endOffset: highWatermark, atMs: performance.now(), askedAtMs: this.askedAtMs }
    this.contact = { endOffset: highWatermark, atMs: Math.floor(agreedNowMs()) }
    this.target ??= current
    if (localEnd < this.target.endOffset) return
    const { askedAtMs, atMs } = localEnd >= highWatermark ? current : this.target
    this.caughtUpAtMs = atMs
    this.completeAtMs = Math.max(this.completeAtMs, askedAtMs)
    this.target = localEnd >= highWatermark ? undefined : current
  }
}
