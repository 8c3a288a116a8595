/**
 * What the compacted topic `__effectmq_transactions` holds. Keys are big-endian, and begin as those of `__consumer_offsets` do, with the
 * name that decides their slot. In values, integers are zigzag varlongs, and a text is its size and its UTF-8.
 *
 * | key                                       | value, version 1                                                                      |
 * | ----------------------------------------- | ------------------------------------------------------------------------------------- |
 * | int16 0, int16 size, transactional id     | version, phase, producer, previous, marker (each id and epoch, or -1), serial,        |
 * |                                           | timeoutMs, startedMs, updatedMs, count, then of each: partition (-1: a group), name   |
 * | int16 1, int16 size, group, int64 producer | version, serial, count, then of each: topic, partition, offset, leaderEpoch, metadata, |
 * |                                           | committedMs                                                                           |
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { BytesError } from "@effectmq/bytes/BytesError"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import type { Participant } from "@effectmq/schemas/rpc/TransactionRpcs"
import type { OffsetPlace } from "../../groups/core/GroupOffsets.js"
import type { CommittedOffset } from "../../groups/core/GroupRecords.js"
import { type Producer, participantKey, phases, type Transaction } from "./Transaction.js"

export interface PendingOffset extends OffsetPlace {
  readonly committed: CommittedOffset
}

/** What one transaction commits for one group. */
export interface PendingCommit {
  readonly serial: number
  readonly offsets: ReadonlyArray<PendingOffset>
}

export type TransactionKey =
  | { readonly kind: "transaction"; readonly transactionalId: string }
  | { readonly kind: "pending"; readonly groupId: string; readonly producerId: number }

const version = 1
const transactionKind = 0
const pendingKind = 1

export const encodeKey = (key: TransactionKey): Buffer => {
  const name = key.kind === "transaction" ? key.transactionalId : key.groupId
  const writer = new ByteWriter({ sizeBytes: 64 })
  writer.uint16(key.kind === "transaction" ? transactionKind : pendingKind)
  writer.uint16(Buffer.byteLength(name))
  writer.utf8(name)
  if (key.kind === "pending") writer.int64(key.producerId)
  return writer.copy()
}

/** undefined for keys of other kinds. */
export const decodeKey = (key: Uint8Array): TransactionKey | undefined => {
  const reader = new ByteReader(key)
  const kind = reader.int16()
  const name = reader.utf8(reader.uint16())
  if (kind === pendingKind) return { kind: "pending", groupId: name, producerId: reader.int64() }
  if (kind !== transactionKind) return undefined
  // The size of a long id may have overflowed when it was stored. What it covers may be another id.
  if (reader.remaining > 0) throw new BytesError("a transactional id is longer than its size says")
  return { kind: "transaction", transactionalId: name }
}

const putText = (writer: ByteWriter, text: string): void => {
  writer.varlong(Buffer.byteLength(text))
  writer.utf8(text)
}

const getText = (reader: ByteReader): string => reader.utf8(reader.varlong())

const putProducer = (writer: ByteWriter, producer: Producer | undefined): void => {
  const isGiven = producer !== undefined && producer.producerId >= 0
  writer.varlong(isGiven ? producer.producerId : -1)
  if (isGiven) writer.varlong(producer.producerEpoch)
}

const getProducer = (reader: ByteReader): Producer | undefined => {
  const producerId = reader.varlong()
  return producerId < 0 ? undefined : { producerId, producerEpoch: reader.varlong() }
}

const versioned = (value: Uint8Array): ByteReader => {
  const reader = new ByteReader(value)
  if (reader.varlong() !== version) throw new BytesError("a record of a later release")
  return reader
}

export const encodeTransaction = (transaction: Transaction): Buffer => {
  const { marker, participants, phase, previous, producer, serial, startedMs, timeoutMs, updatedMs } = transaction
  const writer = new ByteWriter({ sizeBytes: 256 })
  writer.varlong(version)
  writer.varlong(phases.indexOf(phase))
  for (const one of [producer, previous, marker]) putProducer(writer, one)
  for (const value of [serial, timeoutMs, startedMs, updatedMs, participants.size]) writer.varlong(value)
  for (const one of participants.values()) {
    writer.varlong("groupId" in one ? -1 : one.partition)
    putText(writer, "groupId" in one ? one.groupId : one.topic)
  }
  return writer.copy()
}

const getParticipant = (reader: ByteReader): readonly [string, Participant] => {
  const partition = reader.varlong()
  const participant = partition < 0 ? { groupId: getText(reader) } : { topic: getText(reader), partition }
  return [participantKey(participant), participant]
}

export const decodeTransaction = (value: Uint8Array): Transaction => {
  const reader = versioned(value)
  return {
    phase: phases[reader.varlong()],
    producer: getProducer(reader) as Producer,
    previous: getProducer(reader),
    marker: getProducer(reader),
    serial: reader.varlong(),
    timeoutMs: reader.varlong(),
    startedMs: reader.varlong(),
    updatedMs: reader.varlong(),
    participants: new Map(Array.from({ length: reader.varlong() }, () => getParticipant(reader)))
  }
}

export const encodePending = ({ offsets, serial }: PendingCommit): Buffer => {
  const writer = new ByteWriter({ sizeBytes: 256 })
  for (const value of [version, serial, offsets.length]) writer.varlong(value)
  for (const { committed, partition, topic } of offsets) {
    putText(writer, topic)
    for (const value of [partition, committed.offset, committed.leaderEpoch]) writer.varlong(value)
    putText(writer, committed.metadata)
    writer.varlong(committed.committedMs)
  }
  return writer.copy()
}

export const decodePending = (value: Uint8Array): PendingCommit => {
  const reader = versioned(value)
  const serial = reader.varlong()
  const offsets = Array.from({ length: reader.varlong() }, () => ({
    topic: getText(reader),
    partition: reader.varlong(),
    committed: {
      offset: reader.varlong(),
      leaderEpoch: reader.varlong(),
      metadata: getText(reader),
      committedMs: reader.varlong()
    }
  }))
  return { serial, offsets }
}
