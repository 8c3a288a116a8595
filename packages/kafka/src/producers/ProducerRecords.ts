/**
 * What the compacted topic `__producers` holds. Integers are zigzag varlongs.
 *
 * | key             | value, version 1                                                                                       |
 * | --------------- | ------------------------------------------------------------------------------------------------------ |
 * | topic/partition | version, topicId, offset up to which this is known, producers: count, then of each                     |
 * |                 | producerId, epoch, seenMs, firstSequence, batches: count, then of each                                |
 * |                 | firstSequence, lastSequence, baseOffset, lastOffset                                                    |
 * |                 | then, optionally: startOffset of the index of transactions, open: count, then of                       |
 * |                 | each producerId, firstOffset; aborted: count, then of each producerId, firstOffset, lastOffset         |
 * |                 | then, optionally: 1 if that list is complete. Releases up to 0.8.0 did not write this                  |
 * | /ids            | version, the first producer id that was never given                                                    |
 * | /leader         | never has a value: release 0.7.0 wrote tombstones of it, which are ignored                             |
 *
 * A negative baseOffset marks an entry that stands for several consecutive batches, and is minus the number of sequences in the last of them.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { finishAtOnce } from "@effectmq/runtime/scheduler/inSteps"
import type { AbortedRange } from "@effectmq/storage/shards/TransactionIndex"
import { EncodedProducers, type ProducerState, writeProducer } from "./ProducerState.js"

export interface ProducerSnapshot<Producers = ReadonlyArray<ProducerState>> {
  /** Of the topic that this is of: one made later under the same name has another. */
  readonly topicId: number
  /** What the log holds from here on is not in it. */
  readonly offset: number
  /** The longest silent first. */
  readonly producers: Producers
  readonly transactions?: StoredTransactions | undefined
}

/** What a `TransactionIndex` holds. */
export interface StoredTransactions {
  readonly startOffset: number
  readonly open: ReadonlyArray<readonly [producerId: number, firstOffset: number]>
  readonly aborted: ReadonlyArray<AbortedRange>
  /** `aborted` is known to list every aborted transaction from `startOffset` on, even one that only another replica still has. */
  readonly isComplete?: boolean
}

const version = 1

/** No topic has this name. */
export const producerIdsKey = "/ids"

export const encodeProducerSnapshot = ({
  offset,
  producers,
  topicId,
  transactions
}: ProducerSnapshot<ReadonlyArray<ProducerState> | EncodedProducers>): Buffer => {
  const writer = new ByteWriter({ sizeBytes: 256 })
  writer.varlong(version)
  writer.varlong(topicId)
  writer.varlong(offset)
  writer.varlong(producers.length)
  if (!(producers instanceof EncodedProducers)) for (const producer of producers) writeProducer(writer, producer)
  const encodedAt = writer.position
  if (transactions !== undefined) {
    const { aborted, open, startOffset } = transactions
    const ranges = aborted.flatMap(({ firstOffset, lastOffset, producerId }) => [producerId, firstOffset, lastOffset])
    for (const value of [startOffset, open.length, ...open.flat(), aborted.length, ...ranges]) writer.varlong(value)
    if (transactions.isComplete === true) writer.varlong(1)
  }
  if (!(producers instanceof EncodedProducers)) return writer.copy()
  // Encoded producers can have megabytes, which the writer would copy again each time it grows.
  const around = writer.view()
  return Buffer.concat([around.subarray(0, encodedAt), producers.bytes, around.subarray(encodedAt)])
}

const readTransactions = (reader: ByteReader): StoredTransactions => ({
  startOffset: reader.varlong(),
  open: Array.from({ length: reader.varlong() }, () => [reader.varlong(), reader.varlong()] as const),
  aborted: Array.from({ length: reader.varlong() }, () => ({
    producerId: reader.varlong(),
    firstOffset: reader.varlong(),
    lastOffset: reader.varlong()
  })),
  ...(reader.remaining > 0 && reader.varlong() === 1 ? { isComplete: true } : {})
})

/** Reads only the id of a snapshot's topic. undefined where the version is not known. */
export const topicIdOfSnapshot = (value: Uint8Array): number | undefined => {
  const reader = new ByteReader(value)
  return reader.varlong() === version ? reader.varlong() : undefined
}

/** As `decodeProducerSnapshot`, but the producers stay encoded, in the given bytes. */
export const readProducerSnapshot = (value: Uint8Array): ProducerSnapshot<EncodedProducers> | undefined =>
  finishAtOnce(readProducerSnapshotInSteps(value))

/** The same as a job, which yields where its caller may pause. */
export function* readProducerSnapshotInSteps(value: Uint8Array): Generator<void, ProducerSnapshot<EncodedProducers> | undefined> {
  const reader = new ByteReader(value)
  if (reader.varlong() !== version) return undefined
  const topicId = reader.varlong()
  const offset = reader.varlong()
  const producers = yield* EncodedProducers.read(reader, reader.varlong())
  return { topicId, offset, producers, ...(reader.remaining === 0 ? {} : { transactions: readTransactions(reader) }) }
}

/** undefined where the version is not known. */
export const decodeProducerSnapshot = (value: Uint8Array): ProducerSnapshot | undefined => {
  const snapshot = readProducerSnapshot(value)
  return snapshot && { ...snapshot, producers: [...snapshot.producers] }
}

export const encodeNextProducerId = (next: number): Buffer => {
  const writer = new ByteWriter({ sizeBytes: 16 })
  writer.varlong(version)
  writer.varlong(next)
  return writer.copy()
}

/** undefined where the version is not known. */
export const decodeNextProducerId = (value: Uint8Array): number | undefined => {
  const reader = new ByteReader(value)
  return reader.varlong() === version ? reader.varlong() : undefined
}
