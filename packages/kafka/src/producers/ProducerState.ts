/**
 * What a partition knows of one producer, and its encoding. The layout is described in `ProducerRecords`.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import type { ByteWriter } from "@effectmq/bytes/ByteWriter"

/** A batch as its producer numbered it. */
export interface SequencedBatch {
  readonly firstSequence: number
  readonly lastSequence: number
  /** Negative in an entry that stands for several consecutive batches: minus the number of sequences in the last of them. */
  readonly baseOffset: number
  /** The offset of the producer's last record. */
  readonly lastOffset: number
}

const unknownOffset = -1

const sequenceCount = 2 ** 31

/** The number of steps from one sequence to another. Sequences wrap around. */
const distance = (from: number, to: number): number => (to - from + sequenceCount) % sequenceCount

const lastBatchLengthOf = ({ baseOffset, firstSequence, lastSequence }: SequencedBatch): number =>
  baseOffset < 0 ? -baseOffset : distance(firstSequence, lastSequence) + 1

/** Merges the consecutive batches before `offset` into one entry, which still tells that their sequences are stored. */
export const mergeBatches = (batches: ReadonlyArray<SequencedBatch>, offset: number): Array<SequencedBatch> => {
  const merged: Array<SequencedBatch> = []
  for (const batch of batches) {
    const last = merged.at(-1)
    const continues = last !== undefined && batch.lastOffset < offset && distance(last.lastSequence, batch.firstSequence) === 1
    // A longer range could contain the producer's next sequences, after they have wrapped around.
    if (continues && distance(last.firstSequence, batch.lastSequence) < sequenceCount / 2) {
      merged[merged.length - 1] = { ...batch, firstSequence: last.firstSequence, baseOffset: -lastBatchLengthOf(batch) }
    } else merged.push(batch)
  }
  return merged
}

/**
 * Finds the earlier copy of a batch. A merged entry keeps the offset and the bounds of its last batch only. A retry must match that batch
 * exactly, because KafkaJS gives the sequences of a failed send to the next records, although that send may have been stored.
 */
export const findCopy = (
  batches: ReadonlyArray<SequencedBatch>,
  firstSequence: number,
  lastSequence: number
): SequencedBatch | undefined => {
  for (const batch of batches) {
    if (batch.baseOffset >= 0) {
      if (batch.firstSequence === firstSequence && batch.lastSequence === lastSequence) return batch
      continue
    }
    const length = distance(firstSequence, lastSequence) + 1
    const lastLength = lastBatchLengthOf(batch)
    if (lastSequence === batch.lastSequence && length === lastLength) {
      return { ...batch, firstSequence, baseOffset: batch.lastOffset + 1 - length }
    }
    const earlierLength = distance(batch.firstSequence, batch.lastSequence) + 1 - lastLength
    if (distance(batch.firstSequence, firstSequence) + length <= earlierLength) return { ...batch, baseOffset: unknownOffset }
  }
  return undefined
}

export interface ProducerState {
  readonly producerId: number
  epoch: number
  /** When it was last heard of, ms. */
  seenMs: number
  /** The sequence with which `batches` begin, or are to begin. -1: the next batch may have any sequence. */
  firstSequence: number
  /** Oldest first. */
  batches: Array<SequencedBatch>
  /** The epoch in the producer's last marker, if one arrived since the partition was opened. It is not encoded. */
  coordinatorEpoch?: number
}

export const writeProducer = (writer: ByteWriter, { batches, epoch, firstSequence, producerId, seenMs }: ProducerState): void => {
  writer.varlong(producerId)
  writer.varlong(epoch)
  writer.varlong(Math.round(seenMs))
  writer.varlong(firstSequence)
  writer.varlong(batches.length)
  for (const batch of batches) {
    writer.varlong(batch.firstSequence)
    writer.varlong(batch.lastSequence)
    writer.varlong(batch.baseOffset)
    writer.varlong(batch.lastOffset)
  }
}

export const readProducer = (reader: ByteReader): ProducerState => {
  const producer: ProducerState = {
    producerId: reader.varlong(),
    epoch: reader.varlong(),
    seenMs: reader.varlong(),
    firstSequence: reader.varlong(),
    batches: []
  }
  for (let count = reader.varlong(); count > 0; count--) {
    producer.batches.push({
      firstSequence: reader.varlong(),
      lastSequence: reader.varlong(),
      baseOffset: reader.varlong(),
      lastOffset: reader.varlong()
    })
  }
  return producer
}

/** A varlong ends with its only byte below 0x80. Decoding those of 200,000 producers would take ten times as long. */
const skipVarlongs = (reader: ByteReader, count: number): void => {
  const { buffer, position } = reader
  const end = position + reader.remaining
  let at = position
  for (let left = count; left > 0 && at <= end; at++) if (buffer[at] < 0x80) left--
  reader.skip(at - position)
}

const skippedPerStep = 256

/** The producers of a snapshot. Each is decoded when the iteration reaches it. */
export class EncodedProducers implements Iterable<ProducerState> {
  constructor(
    readonly length: number,
    readonly bytes: Uint8Array
  ) {}

  /** Moves the reader past so many producers. The job yields where its caller may pause. */
  static *read(reader: ByteReader, length: number): Generator<void, EncodedProducers> {
    const start = reader.position
    for (let left = length; left > 0; left--) {
      skipVarlongs(reader, 4)
      skipVarlongs(reader, 4 * reader.varlong())
      if (left % skippedPerStep === 0) yield
    }
    return new EncodedProducers(length, reader.buffer.subarray(start, reader.position))
  }

  /** Leaves out the first producers for as long as `isStale` holds, but keeps at least `countMin`. */
  withoutStale(countMin: number, isStale: (seenMs: number) => boolean): EncodedProducers {
    const reader = new ByteReader(this.bytes)
    let [length, start] = [this.length, 0]
    for (; length > countMin; length--) {
      skipVarlongs(reader, 2)
      if (!isStale(reader.varlong())) break
      skipVarlongs(reader, 1)
      skipVarlongs(reader, 4 * reader.varlong())
      start = this.bytes.length - reader.remaining
    }
    return new EncodedProducers(length, this.bytes.subarray(start))
  }

  *[Symbol.iterator](): Generator<ProducerState> {
    const reader = new ByteReader(this.bytes)
    for (let left = this.length; left > 0; left--) yield readProducer(reader)
  }
}
