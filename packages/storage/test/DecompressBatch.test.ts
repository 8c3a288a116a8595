/** Compressed batches as Kafka producers write them, and what is no such thing. */
import { createRequire } from "node:module"
import { gzipSync, constants, zstdCompressSync } from "node:zlib"
import {
  batchHeaderSizeBytes,
  batchLayout,
  batchRecordCount,
  sealBatch,
  validateBatch
} from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { Decoder, Encoder } from "@toondepauw/node-zstd"
import { decompressBatch, unpackedBytesMax, unpackRecords } from "@effectmq/storage/DecompressBatch"
import { afterAllocating, stopWatchingAllocations } from "@effectmq/runtime/memory/allocations"
import { codecOf } from "../src/batches/Codecs.js"
import { compressBatch } from "../src/topics/TopicCompression.js"
import { describe, expect, it, onTestFinished, vi } from "vitest"

const load = createRequire(import.meta.url)
const { compressSync: snappyBlock } = load("snappy") as { compressSync: (bytes: Buffer) => Buffer }
const { compressFrameSync: lz4Frame } = load("lz4-napi") as { compressFrameSync: (bytes: Buffer) => Buffer }

const uint32 = (value: number): Buffer => {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE(value)
  return bytes
}
const xerial = (bytes: Buffer): Buffer => {
  const parts = [Buffer.from("\u0082SNAPPY\u0000", "latin1"), uint32(1), uint32(1)]
  for (let at = 0; at < bytes.length; at += 32_768) {
    const block = snappyBlock(bytes.subarray(at, at + 32_768))
    parts.push(uint32(block.length), block)
  }
  return Buffer.concat(parts)
}

/** As the streaming encoders of Java clients write it. */
const zstdStreamed = (bytes: Buffer): Buffer => zstdCompressSync(bytes, { params: { [constants.ZSTD_c_contentSizeFlag]: 0 } })

const codecs: ReadonlyArray<readonly [name: string, number: number, pack: (bytes: Buffer) => Buffer]> = [
  ["gzip", 1, (bytes) => gzipSync(bytes, { level: constants.Z_BEST_SPEED })],
  ["snappy", 2, snappyBlock],
  ["snappy in frames", 2, xerial],
  ["lz4", 3, lz4Frame],
  ["zstd", 4, zstdCompressSync],
  ["zstd without its size", 4, zstdStreamed]
]

const packed = (plain: Buffer, number: number, records: Buffer): Buffer => {
  const batch = Buffer.concat([plain.subarray(0, batchHeaderSizeBytes), records])
  batch[batchLayout.attributes + 1] = number
  sealBatch(batch, 0, batch.length, batchRecordCount(plain))
  return batch
}

describe("a batch compressed with", () => {
  const builder = new RecordBatchBuilder()
  for (let index = 0; index < 3000; index++) builder.append(index, `key ${index % 7}`, Buffer.from(`value ${index} `.repeat(9)))
  const plain = builder.finish({ baseOffset: 42 })

  it.each(codecs)("%s is read as what was compressed", (_name, number, pack) => {
    const batch = packed(plain, number, pack(plain.subarray(batchHeaderSizeBytes)))
    const unpacked = decompressBatch(batch)
    expect(validateBatch(unpacked)).toBeUndefined()
    expect(Buffer.compare(unpacked, plain)).toBe(0)
  })

  it.each(codecs)("%s that grows over the bound, or is cut off, is refused", (_name, number, pack) => {
    const bomb = packed(plain, number, pack(Buffer.alloc(unpackedBytesMax + 1)))
    expect(() => decompressBatch(bomb)).toThrow(expect.objectContaining({ name: "BytesError" }))
    const records = pack(plain.subarray(batchHeaderSizeBytes))
    expect(() => decompressBatch(packed(plain, number, records.subarray(0, records.length / 2)))).toThrow(
      expect.objectContaining({ name: "BytesError" })
    )
  })
})

describe("zstd", () => {
  const zstd = codecOf("zstd")
  const textOf = (words: number) => Buffer.from(Array.from({ length: words }, (_, at) => `v${(at * at) % 977} `).join(""))
  const text = textOf(20_000)
  const frame = zstd.packNow(text)

  // A cluster can go back to 0.10.0, which reads and writes its batches with this library.
  it.each([1, 100, 20_000])("exchanges frames of %i words with the library of 0.10.0", async (words) => {
    const plain = textOf(words)
    for (const packed of [zstd.packNow(plain), await zstd.pack(plain)])
      expect((await new Decoder().decode(packed)).equals(plain)).toBe(true)
    expect(zstd.unpack(await new Encoder(3).encode(plain), plain.length)?.equals(plain)).toBe(true)
  })

  describe.each([
    ["on the calling thread", async (bytes: Buffer, bytesMax: number) => zstd.unpack(bytes, bytesMax)],
    ["on the thread pool", zstd.unpackAsync]
  ])("%s", (_where, unpack) => {
    it.each([1, 100, 20_000])("reads %i words at the bound and gives up below it", async (words) => {
      const plain = textOf(words)
      for (const bytes of [await zstd.pack(plain), zstdStreamed(plain)]) {
        expect((await unpack(bytes, plain.length))?.equals(plain)).toBe(true)
        expect(await unpack(bytes, plain.length - 1)).toBeUndefined()
      }
    })

    it("reads joined frames, and bounds their sum", async () => {
      const both = Buffer.concat([frame, frame])
      expect((await unpack(both, 2 * text.length))?.equals(Buffer.concat([text, text]))).toBe(true)
      expect(await unpack(both, 2 * text.length - 1)).toBeUndefined()
    })

    it.each([
      ["no frame", Buffer.alloc(0)],
      ["a frame without its last byte", frame.subarray(0, -1)],
      ["a second frame that is cut off", Buffer.concat([frame, frame.subarray(0, 20)])],
      ["half a magic after a frame", Buffer.concat([frame, frame.subarray(0, 2)])],
      ["other bytes after a frame", Buffer.concat([frame, Buffer.from("junkjunk")])]
    ])("refuses %s", async (_what, bytes) => {
      await expect(unpack(bytes, unpackedBytesMax)).rejects.toThrow()
    })
  })

  it("takes -1 as a fast level, and not as the default", () => {
    expect(zstd.packNow(text, -1).length).toBeGreaterThan(zstd.packNow(text, 1).length)
  })
})

describe("a batch that the broker compresses", () => {
  const stored = (valueBytes: number) => {
    const builder = new RecordBatchBuilder()
    builder.append(0, "key", Buffer.alloc(valueBytes))
    const plain = builder.finish()
    return { plain, batch: compressBatch(plain, { codec: "lz4", level: undefined }) }
  }

  it("is read as it was built", () => {
    const { batch, plain } = stored(1024 * 1024)
    expect(batch.length).toBeLessThan(plain.length)
    expect(Buffer.compare(decompressBatch(batch), plain)).toBe(0)
  })

  it("stays plain if it is too large to be decompressed", () => {
    const { batch, plain } = stored(unpackedBytesMax + 1)
    expect(batch.length).toBe(plain.length)
  })
})

it("a decompression that gives up at its limit reports its garbage", () => {
  const builder = new RecordBatchBuilder()
  builder.append(0, "key", Buffer.alloc(200_000))
  const batch = compressBatch(builder.finish(), { codec: "gzip", level: undefined })
  const allocated = vi.fn()
  afterAllocating(100_000, allocated)
  onTestFinished(() => stopWatchingAllocations(allocated))
  expect(unpackRecords(Buffer.from(batch), 100_000)).toBeUndefined()
  expect(allocated).toHaveBeenCalledOnce()
})
