/**
 * What one partition knows of its idempotent producers: the epoch of each and the sequences of its last batches, so that a batch that
 * is sent again is not stored twice and none is stored out of order.
 *
 * Invariants
 * - A batch counts from when it is handed to the shard; one that the shard then refuses is taken out again.
 * - Sequences go from 0 to 2^31 - 1 and begin again at 0.
 * - A producer that is not known may begin anywhere: what was known of it expired, or lay in records that retention removed.
 * - Producers are kept in the order in which they were last heard of. Beyond the limit the longest silent are forgotten, a
 *   thousandth of the limit at a time, because finding the first entry of a `Map` takes longer after many deletions.
 */
import { type BatchHeader, readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import { postponedMs } from "@effectmq/runtime/clock/NodeClock"
import { ProducerMap } from "./ProducerMap.js"
import { findCopy, type ProducerState, type SequencedBatch } from "./ProducerState.js"

export interface ProducerLimits {
  /** Producers that one partition remembers. */
  readonly producersPerPartitionMax: number
  /** A producer that was silent for so long is forgotten. */
  readonly producerExpirationMs: number
}

export const defaultProducerLimits: ProducerLimits = { producersPerPartitionMax: 200_000, producerExpirationMs: 86_400_000 }

/** `stale-epoch`: a newer instance of the producer is there. `unnumbered`: a producer's batch has no epoch or sequence. */
export type SequenceProblem = "out-of-order" | "stale-epoch" | "unnumbered"

/** What to do with a batch: append it, answer with where it is already, or refuse it. */
export type SequenceVerdict = "append" | SequencedBatch | SequenceProblem

/** As many as a producer may have on their way. */
const batchesKept = 5
const expiredAtOnceMax = 4096
const sequenceMax = 0x7fffffff

const following = ({ lastSequence }: SequencedBatch): number => (lastSequence + 1) % (sequenceMax + 1)

const lastSequenceOf = ({ baseSequence, lastOffsetDelta }: BatchHeader): number =>
  (baseSequence + lastOffsetDelta) % (sequenceMax + 1)

const nextSequenceOf = ({ batches, firstSequence }: ProducerState): number => {
  const last = batches[batches.length - 1]
  return last === undefined || firstSequence < 0 ? firstSequence : following(last)
}

export class ProducerSequences {
  readonly producersById = new ProducerMap()
  /** Producers that were forgotten because of the limit or a full heap. Its reader may reset it. */
  evictedCount = 0

  constructor(public limits: ProducerLimits) {}

  get size(): number {
    return this.producersById.size
  }

  /** The longest silent first. */
  states(): IterableIterator<ProducerState> {
    return this.producersById.values()
  }

  epochOf(producerId: number): number | undefined {
    return this.producersById.get(producerId)?.epoch
  }

  hasBatchesOf(producerId: number): boolean {
    return (this.producersById.get(producerId)?.batches.length ?? 0) > 0
  }

  /** Changes nothing. */
  check(header: BatchHeader): SequenceVerdict {
    const { baseSequence, producerEpoch, producerId } = header
    if (producerId < 0) return "append"
    if (producerEpoch < 0 || baseSequence < 0) return "unnumbered"
    const producer = this.producersById.get(producerId)
    if (producer === undefined) return "append"
    if (producerEpoch < producer.epoch) return "stale-epoch"
    const hasGap = producer.firstSequence < 0 && producer.batches.length > 0
    if (producerEpoch > producer.epoch) return baseSequence === 0 || hasGap ? "append" : "out-of-order"
    const stored = findCopy(producer.batches, baseSequence, lastSequenceOf(header))
    if (stored !== undefined) return stored
    const next = nextSequenceOf(producer)
    return baseSequence === next || next < 0 ? "append" : "out-of-order"
  }

  /** False if the batch leaves a gap, or if the partition does not know which sequence comes next. */
  isInSequence(header: BatchHeader): boolean {
    const producer = this.producersById.get(header.producerId)
    const isKnown = producer !== undefined && (producer.epoch !== header.producerEpoch || nextSequenceOf(producer) >= 0)
    return isKnown && this.check(header) !== "out-of-order"
  }

  /** The shard gave a batch its offset. */
  appended(header: BatchHeader, baseOffset: number, nowMs: number): void {
    const { producerEpoch, producerId } = header
    if (producerId < 0) return
    const producer = this.heardOf(producerId, producerEpoch, header.baseSequence, nowMs)
    const last = producer.firstSequence < 0 ? producer.batches.at(-1) : undefined
    if (producerEpoch !== producer.epoch || (last !== undefined && following(last) !== header.baseSequence)) producer.batches = []
    if (producerEpoch !== producer.epoch || producer.firstSequence < 0) {
      producer.epoch = producerEpoch
      producer.firstSequence = header.baseSequence
    }
    producer.batches.push({
      firstSequence: header.baseSequence,
      lastSequence: lastSequenceOf(header),
      baseOffset,
      lastOffset: baseOffset + header.lastOffsetDelta
    })
    if (producer.batches.length > batchesKept) {
      producer.firstSequence = following(producer.batches.shift() as SequencedBatch)
    }
  }

  /** A marker has ended the producer's transaction. A higher epoch shuts out what is still on its way. */
  ended({ producerEpoch, producerId }: Pick<BatchHeader, "producerId" | "producerEpoch">, nowMs: number): ProducerState {
    const producer = this.heardOf(producerId, producerEpoch, -1, nowMs)
    if (producerEpoch > producer.epoch) {
      producer.epoch = producerEpoch
      producer.firstSequence = 0
      producer.batches = []
    }
    return producer
  }

  /** The batch was turned away for now. If its producer is not known, those that it has sent behind it must not be taken for its first. */
  expect(header: BatchHeader, nowMs: number): void {
    const { baseSequence, producerEpoch, producerId } = header
    if (producerId < 0 || producerEpoch < 0 || baseSequence < 0) return
    const producer = this.heardOf(producerId, producerEpoch, baseSequence, nowMs)
    if (producer.firstSequence >= 0 || producer.epoch !== producerEpoch) return
    // The batches from before a gap would otherwise decide which sequence is next.
    if (producer.batches.some(({ firstSequence }) => firstSequence === baseSequence)) return
    if (findCopy(producer.batches, baseSequence, lastSequenceOf(header)) !== undefined) return
    producer.batches = []
    producer.firstSequence = baseSequence
  }

  /** The shard could not store a batch after all: its producer may send it again. */
  refused(header: BatchHeader, baseOffset: number): void {
    const producer = this.producersById.get(header.producerId)
    if (producer === undefined || producer.epoch !== header.producerEpoch) return
    producer.batches = producer.batches.filter((batch) => batch.baseOffset !== baseOffset)
    this.producersById.set(producer)
  }

  /** Takes a producer in as a snapshot has it. */
  restore(producer: ProducerState): void {
    this.producersById.set(producer)
  }

  /** Takes from a more thorough recovery the producers and the older batches that are not known here. */
  complete(recovered: ProducerSequences): void {
    for (const producer of recovered.states()) {
      const known = this.producersById.get(producer.producerId)
      if (known === undefined) this.makeRoom(producer.seenMs)
      if (known === undefined || known.epoch < producer.epoch) this.restore(producer)
      else if (known.epoch === producer.epoch) {
        const knownFrom = known.batches[0]?.baseOffset ?? Number.POSITIVE_INFINITY
        known.batches = [...producer.batches.filter(({ lastOffset }) => lastOffset < knownFrom), ...known.batches].slice(
          -batchesKept
        )
        known.firstSequence = known.batches[0]?.firstSequence ?? Math.max(known.firstSequence, producer.firstSequence)
        this.producersById.set(known)
      }
    }
  }

  /** Takes in a batch that is in the log, read at start. */
  replay(batch: Uint8Array, nowMs: number): void {
    const header = readBatchHeader(batch)
    if (header.control) this.ended(header, nowMs)
    else if (header.producerId >= 0 && header.baseSequence >= 0) this.appended(header, header.baseOffset, nowMs)
  }

  /** Forgets a bounded number of expired producers. Returns true if there may be more. */
  expire(nowMs: number): boolean {
    let count = 0
    for (const { producerId, seenMs } of this.producersById.values()) {
      if (nowMs - postponedMs(seenMs) - seenMs < this.limits.producerExpirationMs) return false
      this.producersById.delete(producerId)
      if (++count === expiredAtOnceMax) return true
    }
    return false
  }

  /** Forgets the longest silent producers until at most `countMax` remain. Returns how many were forgotten. */
  evictTo(countMax: number): number {
    const count = Math.max(0, this.size - countMax)
    this.producersById.trim(countMax)
    this.evictedCount += count
    return count
  }

  /** Its state, which begins so where it has none. */
  private heardOf(producerId: number, epoch: number, firstSequence: number, nowMs: number): ProducerState {
    const known = this.producersById.get(producerId)
    if (known === undefined) this.makeRoom(nowMs)
    const producer = known ?? { producerId, epoch, seenMs: nowMs, firstSequence, batches: [] }
    producer.seenMs = nowMs
    this.producersById.setNewest(producer)
    return producer
  }

  private makeRoom(nowMs: number): void {
    const { producersPerPartitionMax: max } = this.limits
    if (this.size < max + Math.floor(max / 1000)) return
    this.expire(nowMs)
    this.evictTo(max - 1)
  }
}
