/**
 * Avro's object container files, in which Iceberg stores manifests. The registry's codec encodes the records, and keeps all 64 bits of an id.
 *
 *     "Obj" 1 | metadata: a map of bytes | sync marker 16 | blocks, each: record count, size, records, sync marker
 */
import { randomBytes } from "node:crypto"
import { promisify } from "node:util"
import { deflateRaw, inflateRaw } from "node:zlib"
import { inThreadPool } from "@effectmq/runtime/scheduler/ThreadPool"
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import type { ParsedSchema } from "@effectmq/registry/ParsedSchema"
import { parseSchema } from "@effectmq/registry/formats/parseSchema"
import { Cache } from "@effectmq/runtime/caches/Cache"

const deflate = (bytes: Uint8Array) => inThreadPool("compression", () => promisify(deflateRaw)(bytes))
const inflate = (bytes: Uint8Array) =>
  inThreadPool("compression", () => promisify(inflateRaw)(bytes, { maxOutputLength: inflatedBytesMax }))

const magic = Buffer.from("Obj\x01", "latin1")
const syncBytes = 16
const blockBytes = 128 * 1024
const inflatedBytesMax = 16 * 1024 * 1024

const parsedByText = new Cache<string, ParsedSchema>({ bytesMax: 4 * 1024 * 1024 })

const parsed = (schema: string): ParsedSchema => {
  const found = parsedByText.get(schema) ?? parseSchema({ type: "AVRO", schema, dependencies: [] })
  parsedByText.set(schema, found, 8 * schema.length)
  return found
}

const longOf = (value: number): Buffer => {
  const writer = new ByteWriter()
  writer.varlong(value)
  return writer.copy()
}

const withSize = (bytes: Buffer): ReadonlyArray<Buffer> => [longOf(bytes.length), bytes]

/** Only one block at a time is in memory uncompressed. */
export const writeAvro = async (
  schema: string,
  metadata: Readonly<Record<string, string>>,
  records: AsyncIterable<object> | Iterable<object>
): Promise<Buffer> => {
  const codec = parsed(schema)
  const sync = randomBytes(syncBytes)
  const entries = Object.entries({ ...metadata, "avro.schema": schema, "avro.codec": "deflate" })
  const parts = [magic, longOf(entries.length), ...entries.flat().flatMap((text) => withSize(Buffer.from(text))), longOf(0), sync]
  const block: Array<Buffer> = []
  let sizeBytes = 0
  const endBlock = async () => {
    parts.push(longOf(block.length), ...withSize(await deflate(Buffer.concat(block.splice(0)))), sync)
    sizeBytes = 0
  }
  for await (const record of records) {
    const bytes = codec.encode(record, false)
    block.push(bytes)
    sizeBytes += bytes.length
    if (sizeBytes >= blockBytes) await endBlock()
  }
  if (block.length > 0) await endBlock()
  return Buffer.concat(parts)
}

export const readAvro = <A>(file: Buffer): { readonly schema: string; readonly records: AsyncIterable<A> } => {
  const reader = new ByteReader(file)
  const sized = () => reader.bytes(reader.varlong())
  if (!reader.bytes(magic.length).equals(magic)) throw new Error("a manifest of the table is not an Avro file")
  const metadata = new Map<string, string>()
  for (let count = reader.varlong(); count !== 0; count = reader.varlong()) {
    // A negative count is followed by the size of the entries.
    if (count < 0) reader.varlong()
    for (let left = Math.abs(count); left > 0; left--) metadata.set(String(sized()), String(sized()))
  }
  reader.skip(syncBytes)
  const [schema = "", compression = "null"] = [metadata.get("avro.schema"), metadata.get("avro.codec")]
  if (compression !== "null" && compression !== "deflate")
    throw new Error(`a manifest list of the table is compressed with ${compression}, and the connector reads only deflate`)
  // With its count before it and a 0 after it, a block is an Avro array.
  const codec = parsed(`{"type":"array","items":${schema}}`)
  async function* records() {
    while (reader.remaining > 0) {
      const [count, stored] = [reader.varlong(), sized()]
      reader.skip(syncBytes)
      const bytes = compression === "null" ? stored : await inflate(stored)
      if (count > 0) yield* codec.decode(Buffer.concat([longOf(count), bytes, longOf(0)]), 0, false) as ReadonlyArray<A>
    }
  }
  return { schema, records: records() }
}
