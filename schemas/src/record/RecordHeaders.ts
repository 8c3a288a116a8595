/**
 * The headers of a record, as they stand at its end: their count, then of each the name and the value, both with their size
 * before them (varints; a value of size -1 is null). Who writes many records with the same headers encodes them once.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { utf8SizeBytes } from "@effectmq/bytes/Utf8"

/** A header's value: bytes, text (stored as UTF-8), or null. */
export interface RecordHeader {
  readonly name: string
  readonly value: Uint8Array | string | undefined
}

export type EncodedHeaders = Uint8Array

/** One writer serves all calls. While V8 marks a large heap, each new buffer can cost a marking step of several milliseconds. */
const writer = new ByteWriter()

export const encodeHeaders = (headers: ReadonlyArray<RecordHeader>): EncodedHeaders => {
  writer.reset(64 * 1024)
  writer.varint(headers.length)
  for (const { name, value } of headers) {
    writer.varint(utf8SizeBytes(name))
    writer.utf8(name)
    writer.varint(value === undefined ? -1 : typeof value === "string" ? utf8SizeBytes(value) : value.length)
    if (typeof value === "string") writer.utf8(value)
    else if (value !== undefined) writer.bytes(value)
  }
  return writer.copy()
}

/** The value of the last header with this name, found without decoding the others. It is a range of `headers`. */
export const lastHeaderValue = (headers: EncodedHeaders, name: string): Buffer | undefined => {
  const reader = new ByteReader(headers)
  const wanted = Buffer.from(name)
  let [valueStart, valueSize] = [0, -1]
  for (let left = reader.varint(); left > 0; left--) {
    const size = reader.varint()
    const start = reader.skip(size)
    const isWanted = size === wanted.length && wanted.compare(headers, start, start + size) === 0
    const nextSize = reader.varint()
    const nextStart = reader.skip(Math.max(nextSize, 0))
    if (isWanted) [valueStart, valueSize] = [nextStart, nextSize]
  }
  return valueSize < 0 ? undefined : reader.buffer.subarray(valueStart, valueStart + valueSize)
}

export const noHeaders: EncodedHeaders = encodeHeaders([])
