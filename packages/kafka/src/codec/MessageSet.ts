/**
 * The record format of Kafka before 0.11. It is never stored: Produce before version 3 and Fetch before version 4 convert it.
 *
 * | field      | type                                                                  |
 * | ---------- | --------------------------------------------------------------------- |
 * | offset     | int64                                                                 |
 * | size       | int32, of all that follows                                            |
 * | crc        | CRC-32 of all that follows                                            |
 * | magic      | int8, 0 or 1                                                          |
 * | attributes | int8: the codec in bits 0 to 2, and in bit 3 that the broker set the time |
 * | timestamp  | int64, only with magic 1                                              |
 * | key, value | each an int32 length and its bytes; -1 is null                        |
 *
 * A message set is a sequence of such messages. The value of a compressed message is another message set.
 */
import { crc32 } from "node:zlib"
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { BytesError } from "@effectmq/bytes/BytesError"
import type { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { batchLayout, batchMagic, type Compression } from "@effectmq/schemas/record/RecordBatch"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { ErrorCode } from "./ErrorCode.js"

export interface OldMessage {
  readonly timestampMs: number
  readonly key: Buffer | undefined
  readonly value: Buffer | undefined
}

/** The first request versions that carry record batches. */
export const batchesSince = { produce: 3, fetch: 4 } as const

const codecs: ReadonlyArray<Compression> = ["none", "gzip", "snappy", "lz4"]
const appendTimeAttribute = 8

/** Both formats have their magic at the same place. */
export const isMessageSet = (records: Buffer | null, produceVersion: number): boolean =>
  produceVersion < batchesSince.produce && records !== null && records[batchLayout.magic] < batchMagic

/** These clients do not know that they may retry after a storage error. */
export const oldErrorCodeOf = (errorCode: number): number =>
  errorCode === ErrorCode.kafkaStorageError ? ErrorCode.notLeaderOrFollower : errorCode

const readBytes = (reader: ByteReader): Buffer | undefined => {
  const length = reader.int32()
  return length < 0 ? undefined : reader.bytes(length)
}

/** Throws `BytesError` at a message that is damaged. */
export function* messagesOf(set: Buffer): Generator<OldMessage & { readonly codec: Compression }> {
  for (const outer = new ByteReader(set); outer.remaining > 0;) {
    outer.skip(8)
    const message = readBytes(outer) ?? Buffer.alloc(0)
    const reader = new ByteReader(message)
    if (reader.uint32() !== crc32(message.subarray(4))) throw new BytesError("a message has an invalid checksum")
    const [magic, codec] = [reader.uint8(), codecs.at(reader.uint8() & 7)]
    if (magic > 1 || codec === undefined) throw new BytesError("a message has an unknown format or codec")
    const timestampMs = magic === 0 ? -1 : reader.int64()
    const [key, value] = [readBytes(reader), readBytes(reader)]
    if (reader.remaining > 0) throw new BytesError("a message is longer than its key and value")
    yield { codec, timestampMs, key, value }
  }
}

export const messageBytesOf = ({ keyEnd, keyStart, valueEnd, valueStart }: RecordCursor, magic: number): number =>
  26 + 8 * magic + Math.max(keyEnd - keyStart, 0) + Math.max(valueEnd - valueStart, 0)

/** A range that ends before its start is null. */
const writeRange = (writer: ByteWriter, bytes: Uint8Array, start: number, end: number): void => {
  writer.uint32(Math.max(end - start, -1))
  if (end > start) writer.bytes(bytes, start, end)
}

/** Writes the cursor's current record. */
export const writeMessage = (writer: ByteWriter, record: RecordCursor, magic: number, hasAppendTime: boolean): void => {
  writer.int64(record.offset)
  writer.uint32(messageBytesOf(record, magic) - 12)
  const crcAt = writer.position
  writer.uint32(0)
  writer.uint8(magic)
  writer.uint8(magic > 0 && hasAppendTime ? appendTimeAttribute : 0)
  if (magic > 0) writer.int64(record.timestampMs)
  writeRange(writer, record.bytes, record.keyStart, record.keyEnd)
  writeRange(writer, record.bytes, record.valueStart, record.valueEnd)
  writer.setUint32(crcAt, crc32(writer.buffer.subarray(crcAt + 4, writer.position)))
}
