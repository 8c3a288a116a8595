/**
 * The few requests of the Kafka protocol that the generator sends, by hand: Produce 8 and Fetch 11, of one partition or many. The
 * generator must cost little beside what it measures.
 */
import { createRequire } from "node:module"
import { constants, zstdCompressSync } from "node:zlib"
import { crc32c } from "@effectmq/bytes/Crc32c"

const text = (value) => {
  const bytes = Buffer.from(value)
  const length = Buffer.alloc(2)
  length.writeInt16BE(bytes.length)
  return Buffer.concat([length, bytes])
}

const int16 = (value) => {
  const bytes = Buffer.alloc(2)
  bytes.writeInt16BE(value)
  return bytes
}

const int32 = (value) => {
  const bytes = Buffer.alloc(4)
  bytes.writeInt32BE(value)
  return bytes
}

const int64 = (value) => {
  const bytes = Buffer.alloc(8)
  bytes.writeBigInt64BE(BigInt(value))
  return bytes
}

const zigzag = (value) => {
  const bytes = []
  let rest = value < 0 ? -2 * value - 1 : 2 * value
  for (; rest > 127; rest = Math.floor(rest / 128)) bytes.push((rest % 128) | 128)
  return Buffer.from([...bytes, rest])
}

/**
 * One batch of `count` records of `size` bytes, compressed with lz4 or zstd where that is said. `keyOf()` and `payloadOf(size)` give each record
 * a key and a value of its own.
 */
export const batchOf = (count, size, options = {}) => {
  const { lz4 = false, zstd = false, timestampMs = Date.now(), value, keyOf, payloadOf } = options
  const records = []
  const filler = value ?? Buffer.from(Array.from({ length: size }, (_, index) => 32 + ((index * 7) % 90)))
  const sized = (bytes) => (bytes === undefined ? [zigzag(-1)] : [zigzag(bytes.length), bytes])
  for (let index = 0; index < count; index++) {
    const fields = [...sized(keyOf?.()), ...sized(payloadOf?.(size) ?? filler)]
    const body = Buffer.concat([Buffer.from([0]), zigzag(0), zigzag(index), ...fields, zigzag(0)])
    records.push(zigzag(body.length), body)
  }
  const plain = Buffer.concat(records)
  const load = createRequire(import.meta.url)
  const stored = lz4
    ? load("lz4-napi").compressFrameSync(plain)
    : zstd
      ? zstdCompressSync(plain, { params: { [constants.ZSTD_c_compressionLevel]: 1 } })
      : plain
  const batch = Buffer.alloc(61 + stored.length)
  batch.writeInt32BE(batch.length - 12, 8)
  batch.writeInt32BE(-1, 12)
  batch[16] = 2
  batch.writeInt16BE(lz4 ? 3 : zstd ? 4 : 0, 21)
  batch.writeInt32BE(count - 1, 23)
  batch.writeBigInt64BE(BigInt(timestampMs), 27)
  batch.writeBigInt64BE(BigInt(timestampMs), 35)
  batch.writeBigInt64BE(-1n, 43)
  batch.writeInt16BE(-1, 51)
  batch.writeInt32BE(-1, 53)
  batch.writeInt32BE(count, 57)
  stored.copy(batch, 61)
  batch.writeUInt32BE(crc32c(batch.subarray(21)), 17)
  return batch
}

const frame = (...parts) => {
  const body = Buffer.concat(parts)
  return Buffer.concat([int32(body.length), body])
}

const header = (key, version) => Buffer.concat([int16(key), int16(version), int32(0), text("bench")])

/** Where a request's correlation id stands. */
export const correlationAt = 8

/** With the configs given, by name. */
export const createOf = (topic, partitions, configs) =>
  frame(
    header(19, 4),
    int32(1),
    text(topic),
    int32(partitions),
    int16(-1),
    int32(0),
    int32(Object.keys(configs).length),
    ...Object.entries(configs).flatMap(([name, value]) => [text(name), text(value)]),
    int32(30_000),
    Buffer.from([0])
  )

export const metadataOf = (topics) => frame(header(3, 1), int32(topics.length), Buffer.concat(topics.map(text)))

/** InitProducerId 1 of a producer without transactions. */
export const initProducerOf = () => frame(header(22, 1), int16(-1), int32(60_000))

/** The same batch to every partition that is named. */
export const produceOf = (topic, partitions, batch) =>
  frame(
    header(0, 8),
    int16(-1),
    int16(-1),
    int32(30_000),
    int32(1),
    text(topic),
    int32(partitions.length),
    ...partitions.flatMap((partition) => [int32(partition), int32(batch.length), batch])
  )

export const fetchOf = (topic, partition, offset, bytesMax, waitMs = 500) =>
  frame(
    header(1, 11),
    int32(-1),
    int32(waitMs),
    int32(1),
    int32(bytesMax),
    Buffer.from([0]),
    int32(0),
    int32(-1),
    int32(1),
    text(topic),
    int32(1),
    int32(partition),
    int32(-1),
    int64(offset),
    int64(-1),
    int32(bytesMax),
    int32(0),
    text("")
  )

const sessionMs = 30_000

/** JoinGroup 3 of a consumer of the topic; the group has the topic's name. */
export const joinOf = (topic, memberId) =>
  frame(
    header(11, 3),
    text(topic),
    int32(sessionMs),
    int32(sessionMs),
    text(memberId),
    text("consumer"),
    int32(1),
    text("range"),
    frame(int16(0), int32(1), text(topic), int32(-1))
  )

/** An answer to it, behind its length. Only the leader is told the members. */
export const readJoined = (bytes) => {
  let at = 14
  const sized = (lengthBytes) => {
    const start = at + lengthBytes
    at = start + bytes.readIntBE(at, lengthBytes)
    return bytes.toString("utf8", start, at)
  }
  const [, , memberId] = [sized(2), sized(2), sized(2)]
  const length = bytes.readInt32BE(at)
  at += 4
  return { generation: bytes.readInt32BE(10), memberId, members: Array.from({ length }, () => [sized(2), sized(4)][0]) }
}

/** SyncGroup 2: a partition for each member. */
export const syncOf = (topic, { generation, memberId, members }) =>
  frame(
    header(14, 2),
    text(topic),
    int32(generation),
    text(memberId),
    int32(members.length),
    ...members.flatMap((id, partition) => [
      text(id),
      frame(int16(0), int32(1), text(topic), int32(1), int32(partition), int32(-1))
    ])
  )

export const heartbeatOf = (topic, { generation, memberId }) =>
  frame(header(12, 2), text(topic), int32(generation), text(memberId))

/** Where the error stands in the answers to these three. */
export const groupErrorAt = 8

/** Where in a request of `fetchOf` its offset stands. */
export const offsetAt = (topic) => 4 + 8 + 2 + 5 + 4 + 4 + 4 + 4 + 1 + 4 + 4 + 4 + 2 + topic.length + 4 + 4 + 4

/** Of an answer to Produce 8, behind its length: where the error of the first partition stands. */
export const produceErrorAt = (topic) => 4 + 4 + 2 + topic.length + 4 + 4

/** Of an answer to Fetch 11 with one partition, behind its length: where its error, and where the length of its records stand. */
export const fetchErrorAt = (topic) => 4 + 4 + 2 + 4 + 4 + 2 + topic.length + 4 + 4
export const fetchRecordsAt = (topic) => fetchErrorAt(topic) + 2 + 8 + 8 + 8 + 4 + 4

export const produceAnswer = (topic) =>
  frame(
    int32(0),
    int32(1),
    text(topic),
    int32(1),
    int32(0),
    int16(0),
    int64(0),
    int64(-1),
    int64(0),
    int32(0),
    int16(-1),
    int32(0)
  )

export const fetchAnswerHead = (topic, recordsBytes) => {
  const body = Buffer.concat([
    int32(0),
    int32(0),
    int16(0),
    int32(0),
    int32(1),
    text(topic),
    int32(1),
    int32(0),
    int16(0),
    int64(0),
    int64(0),
    int64(0),
    int32(-1),
    int32(-1),
    int32(recordsBytes)
  ])
  return Buffer.concat([int32(body.length + recordsBytes), body])
}
