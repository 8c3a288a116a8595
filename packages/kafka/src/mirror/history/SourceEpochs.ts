/**
 * Remembers the source's leader epoch of each partition's last copied batch, which the local batch does not keep. A source that has lost
 * the end of its log says that this epoch ends before the copy does [KIP-101], even if compaction has removed every other trace.
 *
 * Invariant: a new epoch is stored before its first batch is appended, with an offset in it. The copy's last batch therefore has the stored
 * epoch whenever the copy reaches beyond that offset.
 */
import type { SourceEpoch } from "@effectmq/schemas/metadata/ClusterMirror"
import { batchEndOffset, readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import type { Partition } from "../../topics/Partition.js"
import type { MirrorContext } from "../MirrorContext.js"
import { PartitionChanges } from "./PartitionChanges.js"

/** A former owner of the partition may try to store an earlier epoch. */
const replaces = (next: SourceEpoch, stored: SourceEpoch | null | undefined): boolean =>
  stored === null || stored === undefined || (next.epoch !== stored.epoch && next.offset >= stored.offset)

/** An epoch above the leader's may come from another cluster, so it counts as unknown. */
const lastEpochOf = (batches: ReadonlyArray<Uint8Array>, leaderEpoch: number): SourceEpoch | undefined => {
  const epochOf = (batch: Uint8Array) => readBatchHeader(batch).partitionLeaderEpoch
  const batch = batches.findLast((one) => epochOf(one) >= 0)
  if (batch === undefined) return undefined
  const isForeign = leaderEpoch >= 0 && epochOf(batch) > leaderEpoch
  return { epoch: isForeign ? -1 : epochOf(batch), offset: batchEndOffset(batch) - 1 }
}

export class SourceEpochs {
  private readonly changes: PartitionChanges<SourceEpoch>

  constructor(private readonly context: MirrorContext) {
    this.changes = new PartitionChanges(context, ({ state, topic }, byPartition) => ({
      ...state,
      sourceEpochs: Array.from({ length: topic.partitions }, (_, index) => {
        const [next, before = null] = [byPartition.get(index), state.sourceEpochs?.[index]]
        return next !== undefined && replaces(next, before) ? next : before
      })
    }))
  }

  /** The source's epoch of the partition's last batch, if it is known. */
  epochOf(partition: Partition): number | undefined {
    const stored = this.storedOf(partition)
    return stored && stored.epoch >= 0 && stored.offset < partition.shard.endOffset() ? stored.epoch : undefined
  }

  /** Resolves when the batches may be appended, and the copy may be extended up to `reached`. */
  async beforeAppend(
    partition: Partition,
    batches: ReadonlyArray<Uint8Array>,
    { leaderEpoch, reached }: { readonly leaderEpoch: number; readonly reached: number }
  ): Promise<void> {
    const before = this.storedOf(partition)
    // The offsets that the source deleted before they were copied may belong to later epochs.
    const isSkipping = batches.length === 0 && reached > partition.shard.endOffset()
    const epoch = isSkipping && before ? { epoch: -1, offset: reached - 1 } : lastEpochOf(batches, leaderEpoch)
    if (epoch !== undefined && replaces(epoch, before)) await this.changes.store(partition, epoch)
  }

  private storedOf({ index, topic }: Partition): SourceEpoch | null | undefined {
    return this.context.copiedTopics().get(topic.name)?.state.sourceEpochs?.[index]
  }
}
