/**
 * Copies one partition of the source, up to its high watermark. Open and aborted transactions are copied with their markers.
 *
 * Invariants
 * - The position is the partition's own end, so there is no checkpoint to lose. A batch is appended only at its own offset.
 * - After every change of the connection or of the source's leader epoch, the last local batches are fetched again and compared. Nothing
 *   is appended or trimmed until they agree, because the source may have been restored or truncated meanwhile. If the source lacks the
 *   last batch, its leader epochs and its compaction must explain that, and it must not name a new history (`verify`).
 * - Local records that the source has deleted are deleted before anything is appended, because they cannot be compared.
 * - A copy that has been incomplete for longer than `delete.retention.ms` takes nothing that the source has compacted, because tombstones
 *   for its own records may be gone.
 */
import { batchBaseOffset, batchEndOffset, batchProducerId, batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { withChecked } from "@effectmq/storage/batches/CheckedBatch"
import { denseBatches } from "@effectmq/storage/batches/denseBatches"
import { compacts } from "@effectmq/storage/Shard"
import { tombstoneRetentionMsOf } from "@effectmq/storage/topics/TopicShard"
import { isAtReserve, reserveReached } from "@effectmq/storage/shards/withinReserve"
import type { Partition } from "../topics/Partition.js"
import { wholeBatches } from "./batches.js"
import { storedCompleteAtMs } from "./completeness.js"
import { checkHistory } from "./history/checkHistory.js"
import { chunksOf, commonEndOf, Diverged, type LocalLog, type LogReader, restored, Undecided } from "./history/LogReader.js"
import type { SourceEpochs } from "./history/SourceEpochs.js"
import type { SourceHistories, SourceHistory } from "./history/SourceHistories.js"
import { askOperator } from "./history/undecided.js"
import { withLostMarkers } from "./lostMarkers.js"
import type { MirrorContext } from "./MirrorContext.js"
import type { EpochEnd } from "./source/epochEndOf.js"
import type { BrokerConnection } from "../client/BrokerConnection.js"

export interface FetchedPartition {
  readonly highWatermark: number
  readonly logStartOffset: number
  readonly records: Buffer | null
}

/** The source's partition, over the connection of the last fetch. */
export interface SourceLog {
  readonly read: LogReader
  /** As `read`, with larger responses. */
  readonly readAhead: LogReader
  /** Returns undefined if the source does not say where the epoch ends. */
  epochEndOf(epoch: number): Promise<EpochEnd | undefined>
  /** See `readOutputIds`. */
  outputIdsOf(batches: ReadonlyArray<Buffer>): Promise<(() => void) | undefined>
}

interface Link {
  readonly connection: Pick<BrokerConnection, "isUsable">
  readonly leaderEpoch: number
  /** The end of the last batch that the source has returned and that the copy has too. */
  commonEnd: number
  isVerified: boolean
  /** No fetched batch is used until it has been read. */
  history?: SourceHistory | undefined
  /** The source has answered a fetch, so it has the partition open. */
  isOpen?: boolean
}

/** Compaction may have removed the last batch from the source, so more of a compacted log is compared. */
const comparedOffsetsIfCompacted = 1000
const compareBytesMax = 1024 * 1024
const snapshotPollMs = 5
/** Further reads that look for room to end the transactions whose records the source has compacted away. */
const readsAheadMax = 16
/** Each 2^31 offsets of a gap take an empty batch, and all of them are in memory at once. */
const gapOffsetsMax = 2 ** 46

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
  /** The partition is not fetched while `verify` is due or under way. */
  isVerifying = false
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
  private link: Link | undefined
  /** The next fetch only asks whether the source has the local end at all. */
  private isProbingEnd = false
  private target: { readonly endOffset: number; readonly atMs: number; readonly askedAtMs: number } | undefined
  /** When the last fetch began, by the cluster's clock. Its answer may be read much later, if the process is suspended. */
  private askedAtMs = 0

  constructor(
    private readonly context: MirrorContext,
    private readonly epochs: SourceEpochs,
    private readonly histories: SourceHistories,
    readonly partition: Partition
  ) {}

  get lag(): number {
    return Math.max(0, (this.contact?.endOffset ?? 0) - this.partition.shard.committedOffset())
  }

  /** The source has shown over a connection that is still open that it has the copied history. The next fetch may not have noticed its end yet. */
  get isVerified(): boolean {
    return this.link?.isVerified === true && this.link.connection.isUsable
  }

  /** The offset for the next fetch over this connection. */
  async nextOffset(connection: Link["connection"], leaderEpoch: number): Promise<number> {
    const { shard } = this.partition
    if (shard.endOffset() !== shard.committedOffset()) throw new Error("earlier writes to the partition are not durable yet")
    if (isAtReserve(shard)) throw reserveReached
    if (this.link?.connection !== connection || this.link.leaderEpoch !== leaderEpoch) {
      this.position = await this.comparisonStart()
      this.link = { connection, leaderEpoch, commonEnd: 0, isVerified: false }
      this.isProbingEnd = false
    }
    this.askedAtMs = Math.floor(agreedNowMs())
    return this.isProbingEnd ? shard.endOffset() : this.position
  }

  /** Whether the source must be asked for its history before the next fetch. */
  get needsHistory(): boolean {
    return this.link !== undefined && this.link.history === undefined
  }

  /** `history` is undefined if the source does not have the partition open. The next fetch opens it. */
  takeHistory(history: SourceHistory | undefined): void {
    const { link } = this
    if (link === undefined) return
    link.history = history ?? (link.isOpen === true ? new Error("the source has not named the partition's history") : undefined)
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

  /** Appends the new batches of a response, unless the source's history must be verified first. */
  async take(fetched: FetchedPartition, source: SourceLog): Promise<"unverified" | undefined> {
    const { link } = this
    const { shard } = this.partition
    const localEnd = shard.endOffset()
    if (this.isProbingEnd || link === undefined) return void this.distrust()
    link.isOpen = true
    if (link.history === undefined) return undefined
    const batches = wholeBatches(fetched.records ?? Buffer.alloc(0))
    const reached = Math.max(this.position, batches.length === 0 ? 0 : batchEndOffset(batches[batches.length - 1]))
    if (reached - localEnd > gapOffsetsMax) throw new Error(`the source continues at offset ${reached}, which is too far ahead`)
    const known = batches.filter((batch) => batchBaseOffset(batch) < localEnd)
    const last = known.at(-1)
    if (last !== undefined && batchEndOffset(last) > localEnd && batchRecordCount(last) > 0)
      throw new Diverged(`the source has other records at offset ${batchBaseOffset(last)}, ${restored}`)
    link.commonEnd = Math.max(link.commonEnd, await commonEndOf(this.localLog(), known))
    if (reached < localEnd) {
      // A new leader's high watermark can be behind for a moment. Only its log's end shows a truncation.
      this.isProbingEnd = batches.length === 0 && fetched.highWatermark <= this.position
      this.position = reached
      return undefined
    }
    const hasEvidence =
      Math.max(shard.startOffset(), fetched.logStartOffset) < localEnd || this.epochs.epochOf(this.partition) !== undefined
    const lacksLastBatch = !link.isVerified && link.commonEnd < localEnd
    if (lacksLastBatch && (this.histories.hasChanged(this.partition, link.history) || hasEvidence)) {
      this.contact = { endOffset: fetched.highWatermark, atMs: Math.floor(agreedNowMs()) }
      return "unverified"
    }
    link.isVerified = true
    await this.histories.store(this.partition, link.history, link.commonEnd)
    // The source's start may be in the middle of a batch for which the response had no room.
    if (batches.length > 0 || reached >= fetched.highWatermark)
      await this.append(batches.slice(known.length), { ...fetched, reached, leaderEpoch: link.leaderEpoch }, source)
    // After an operator has resumed the partition, the appended batches are the first that the copy shares with the new history.
    await this.histories.store(this.partition, link.history, link.commonEnd)
    if (this.context.isCopying) this.noteProgress(fetched.highWatermark)
    return undefined
  }

  /** Decides whether a source that lacks the copy's last batch has the history that was copied. Throws `Diverged` if it does not. */
  async verify(source: SourceLog, sourceStartOffset: number): Promise<void> {
    const { context, link, partition } = this
    if (link === undefined) return
    const local = this.localLog(sourceStartOffset)
    const epoch = this.epochs.epochOf(partition)
    let lacksEpoch = false
    if (epoch !== undefined) {
      if (link.leaderEpoch >= 0 && link.leaderEpoch < epoch)
        throw new Diverged(`the leader epoch has gone back from ${epoch} to ${link.leaderEpoch}, ${restored}`)
      const { endOffset: epochEnd = local.endOffset, leaderEpoch = -1 } = (await source.epochEndOf(epoch)) ?? {}
      lacksEpoch = leaderEpoch >= 0 && leaderEpoch < epoch
      if (epochEnd < local.endOffset)
        throw new Diverged(
          `leader epoch ${epoch} ends at offset ${local.endOffset} here and at ${epochEnd} in the source, ${restored}`
        )
    }
    const hasRecordsOfOpen = (producerId: number) => {
      const firstOffset = partition.producers.transactions.firstOffsetsByProducer.get(producerId) ?? 0
      return this.hasRecords(source, producerId, Math.max(firstOffset, sourceStartOffset))
    }
    try {
      await checkHistory({ local, source: source.read, hasRecordsOfOpen, isOverdue: this.isOverdue() })
      if (this.histories.hasChanged(partition, link.history))
        throw new Undecided("the source was restored or has lost records, and it does not have the last copied batch")
      // An unclean election has this effect. So has a new replica that copied the log after compaction had emptied the epoch.
      if (lacksEpoch) throw new Undecided(`the source's log does not have leader epoch ${epoch} of the last copied batch`)
    } catch (error) {
      if (!(error instanceof Undecided)) throw error
      if (!(await askOperator(context, partition, error.message))) return this.distrust()
    }
    this.position = Math.max(this.position, local.endOffset)
    link.isVerified = true
  }

  /** `reached` is the end of the response's last batch. */
  private async append(
    fresh: ReadonlyArray<Buffer>,
    fetched: FetchedPartition & { readonly reached: number; readonly leaderEpoch: number },
    source: SourceLog,
    readsAheadLeft = readsAheadMax
  ): Promise<void> {
    const { reached } = fetched
    const { producers, shard } = this.partition
    const localEnd = shard.endOffset()
    const resumesAt = Math.min(fetched.logStartOffset, fresh.length === 0 ? reached : batchBaseOffset(fresh[0]))
    const filled = denseBatches(fresh, localEnd, reached)
    if (Math.max(shard.startOffset(), fetched.logStartOffset) >= localEnd) this.completeAtMs = this.askedAtMs
    else this.checkTombstones(filled)
    const open = producers.transactions.firstOffsetsByProducer
    // Without a common record, the markers of the open transactions may belong to a history that the source no longer has.
    const isOpenUnproven = resumesAt === localEnd && open.size > 0 && (this.link?.commonEnd ?? 0) === 0
    if ((resumesAt > localEnd && localEnd > 0) || isOpenUnproven) await this.abandonBefore(resumesAt)
    else await this.trim(Math.min(fetched.logStartOffset, localEnd))
    const dense = await withLostMarkers(filled, producers.transactions.firstOffsetsByProducer, (producerId, firstOffset) =>
      this.hasRecords(source, producerId, Math.max(firstOffset, fetched.logStartOffset))
    )
    if (dense === undefined) {
      const ahead = readsAheadLeft > 0 && reached < fetched.highWatermark ? (await source.readAhead(reached)).batches : []
      // `SourceSwitches` has checked only the records that the source had at the time of the fetch.
      const later = ahead
        .filter((batch) => batchBaseOffset(batch) >= reached && batchEndOffset(batch) <= fetched.highWatermark)
        .map((batch) => Buffer.from(batch))
      const laterEnd = later.length === 0 ? reached : batchEndOffset(later[later.length - 1])
      if (laterEnd === reached || laterEnd - localEnd > gapOffsetsMax)
        throw new Diverged(`the source has compacted away the markers of transactions that are open at offset ${localEnd}`)
      return this.append([...fresh, ...later], { ...fetched, reached: laterEnd }, source, readsAheadLeft - 1)
    }
    const storeOutputIds = await source.outputIdsOf(fresh)
    await this.epochs.beforeAppend(this.partition, fresh, fetched)
    if (!this.context.isCopying) return
    await appendAtOffsets(this.partition, dense)
    this.context.quota.copied(fresh)
    storeOutputIds?.()
    this.position = reached
    if (this.link !== undefined && fresh.length > 0) this.link.commonEnd = reached
    await this.trim(Math.min(fetched.logStartOffset, reached))
  }

  /** Whether the source has a record of the producer from this offset up to the copy's end. */
  private async hasRecords(source: SourceLog, producerId: number, from: number): Promise<boolean> {
    for await (const batches of chunksOf(source.read, from, this.partition.shard.endOffset()))
      if (batches.some((batch) => batchProducerId(batch) === producerId && batchRecordCount(batch) > 0)) return true
    return false
  }

  /** Throws if compaction may have removed tombstones from these batches. */
  private checkTombstones(batches: ReadonlyArray<Buffer>): void {
    const isCompacted = (batch: Buffer) => batchRecordCount(batch) < batchEndOffset(batch) - batchBaseOffset(batch)
    if (!batches.some(isCompacted) || !this.isOverdue()) return
    throw new Diverged(
      `the copy was behind for longer than delete.retention.ms, and the source has compacted its log at offset ${this.partition.shard.endOffset()}, so deletions may be missing`
    )
  }

  /** Whether the copy has been incomplete for longer than the source keeps a tombstone. */
  private isOverdue(): boolean {
    const { index, topic } = this.partition
    const copied = this.context.copiedTopics().get(topic.name)
    if (copied === undefined) throw new Error("the topic is not in the mirror any more")
    return agreedNowMs() - Math.max(this.completeAtMs, storedCompleteAtMs(copied, index)) > tombstoneRetentionMsOf(copied.topic)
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

  private localLog(startOffsetMin = 0): LocalLog {
    const { shard } = this.partition
    const endOffset = shard.committedOffset()
    const read: LogReader = async (offset) => ({
      ...(await this.context.host.run(shard.read(offset, { bytesMax: compareBytesMax }))),
      endOffset
    })
    return { read, startOffset: Math.max(shard.startOffset(), startOffsetMin), endOffset }
  }

  /** The source has deleted records that were not copied. They may have included markers, so the older local records must go first. */
  private async abandonBefore(offset: number): Promise<void> {
    const { index, shard, topic } = this.partition
    const from = shard.endOffset()
    await this.trim(from)
    if (!this.context.isCopying) return
    await forgetProducers(this.partition)
    if (offset === from) return
    this.skippedCount += offset - from
    const fields = { topic: topic.name, partition: index, from, to: offset }
    this.context.log("warn", "the source has deleted records before a mirror copied them", fields)
  }

  private async trim(offset: number): Promise<void> {
    const { producers, shard } = this.partition
    if (offset <= shard.startOffset() || !this.context.isCopying) return
    producers.beforeTrim(offset)
    await this.context.host.run(shard.trim(offset, { isCopy: true }))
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
