/**
 * What a partition knows of one producer, and its encoding. The layout is described in `ProducerRecords`.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import type { ByteWriter } from "@effectmq/bytes/ByteWriter"

/** A batch as its producer numbered it. */
export interface SequencedBatch {
  readonly firstSequence: number
  readonly lastSequence: number
  readonly baseOffset: number
  /** The offset of the producer's last record. */
  readonly lastOffset: number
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

/** The producers of a snapshot. Each is decoded when the iteration reaches it. */
export class EncodedProducers implements Iterable<ProducerState> {
  constructor(
    readonly length: number,
    readonly bytes: Uint8Array
  ) {}

  /** Moves the reader past so many producers. */
  static read(reader: ByteReader, length: number): EncodedProducers {
    const start = reader.position
    const { buffer } = reader
    const end = start + reader.remaining
    // A varlong ends with its only byte below 0x80. Decoding those of 200,000 producers would take ten times as long.
    const skip = (count: number) => {
      let at = reader.position
      for (let left = count; left > 0 && at <= end; at++) if (buffer[at] < 0x80) left--
      reader.skip(at - reader.position)
    }
    for (let left = length; left > 0; left--) {
      skip(4)
      skip(4 * reader.varlong())
    }
    return new EncodedProducers(length, reader.buffer.subarray(start, reader.position))
  }

  *[Symbol.iterator](): Generator<ProducerState> {
    const reader = new ByteReader(this.bytes)
    for (let left = this.length; left > 0; left--) yield readProducer(reader)
  }
}
