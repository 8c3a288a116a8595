import { crc32c } from "@effectmq/bytes/Crc32c"
import { batchOf } from "./Support.js"
import { decodeReference, encodeReference, headOf } from "../src/engines/file/wal/BatchReference.js"
import { decodeCatalog, encodeCatalog } from "../src/engines/file/checkpoints/Catalog.js"
import { Segment } from "../src/engines/file/segments/Segment.js"
import { ChunkBuilder, decodeChunk, decodeDetails } from "../src/engines/file/segments/SegmentIndex.js"
import {
  decodeWalHeader,
  encodeWalHeader,
  frameKind,
  frameSizeBytes,
  scanWal,
  walHeaderSizeBytes,
  writeFrameHeader
} from "../src/engines/file/wal/WalFrame.js"
import { BlockBuilder } from "../src/engines/file/checkpoints/TailsFile.js"
import { decodeSplit, encodeSplit, positionInSplit, unfoldSplit } from "../src/engines/file/wal/SplitBatch.js"
import { describe, expect, it } from "vitest"

const bytesOf = (...lines: ReadonlyArray<string>) => Buffer.from(lines.join(""), "hex")

describe("formats on disk, frozen", () => {
  it("log file header", () => {
    const header = { sequence: 258, salt: 0xdeadbeef, previousEnd: 4096 }
    const half = "454d5157414c3031" + "0000000000000102" + "deadbeef" + "00001000"
    const bytes = encodeWalHeader(header)
    expect(bytes.length).toBe(walHeaderSizeBytes)
    expect(bytes.toString("hex", 0, 24)).toBe(half)
    expect(bytes.toString("hex", 24, 28)).toBe(bytes.toString("hex", 56, 60))
    expect(bytes.readUInt32BE(24)).toMatchInlineSnapshot(`2348414395`)
    expect(decodeWalHeader(bytes)).toEqual(header)
    for (let bit = 0; bit < 28 * 8; bit++) {
      const damaged = Buffer.from(bytes)
      damaged[bit >>> 3] ^= 1 << (bit & 7)
      expect(decodeWalHeader(damaged)).toEqual(header)
      damaged[32 + (bit >>> 3)] ^= 1 << (bit & 7)
      expect(decodeWalHeader(damaged)).toBeUndefined()
    }
  })

  it("log frame", async () => {
    const frame = { kind: frameKind.created, shardNumber: 7, payload: Buffer.from("default/a/0") }
    const bytes = Buffer.alloc(walHeaderSizeBytes + frameSizeBytes(frame.payload.length))
    writeFrameHeader(bytes, walHeaderSizeBytes, frame, 0xcafe, 64)
    frame.payload.copy(bytes, walHeaderSizeBytes + 24)
    expect(bytes.toString("hex", walHeaderSizeBytes)).toMatchInlineSnapshot(
      `"d6a9b55e0000000b0000cafe00000007000000400200000064656661756c742f612f300000000000"`
    )
    const seen: Array<unknown> = []
    const header = { sequence: 1, salt: 0xcafe, previousEnd: 0 }
    const scan = await scanWal(bytes, header, undefined, ({ end, kind, shardNumber, start }) => {
      seen.push([kind, shardNumber, bytes.toString("utf8", start, end)])
      return undefined
    })
    expect(scan).toEqual({ end: bytes.length, damagedAt: undefined })
    expect(seen).toEqual([[2, 7, "default/a/0"]])
  })

  it("reference to a large batch", () => {
    const head = headOf(Buffer.from("000000000000000500040000ffffffff02cafebabe0000", "hex"))
    const reference = { segmentBase: 3, position: 258, endOffset: 7, head, isSynced: true }
    const bytes = bytesOf("0000000000000003", "0000000000000102", "0000000000000007", head.toString("hex"), "01")
    expect(encodeReference(reference)).toEqual(bytes)
    expect(decodeReference(bytes)).toEqual(reference)
    const header = Buffer.alloc(24)
    writeFrameHeader(header, 0, { kind: frameKind.reference, shardNumber: 7, payload: bytes }, 0xcafe, 64, true)
    expect(header.toString("hex", 4)).toBe("0000002e0000cafe000000070000004006010000")
  })

  it("journal entry without its staged batch", () => {
    const head = headOf(Buffer.from("00000000000000050000000cffffffff02cafebabe", "hex"))
    const reference = { segmentBase: 3, position: 258, endOffset: 7, head, isSynced: true }
    const parts = [{ start: 12, shardNumber: 9, reference }]
    const entry = bytesOf("00000000000000010000001a", "00".repeat(24), "abcd")
    const bytes = bytesOf(
      "00000001",
      "0000000c",
      "00000009",
      encodeReference(reference).toString("hex"),
      "00000000000000010000001aabcd"
    )
    expect(encodeSplit(entry, parts)).toEqual(bytes)
    expect(decodeSplit(bytes).parts).toEqual(parts)
    expect(unfoldSplit(decodeSplit(bytes)).fill(0, 12, 36)).toEqual(entry)
    expect(bytes[positionInSplit(36, parts)]).toBe(0xab)
  })

  it("catalog of formats 1 to 4, and none after them", () => {
    const cuts = [{ shardNumber: 3, walSequence: 9, offset: 20 }]
    const catalog = { cuts, walSequence: 9, nextShardNumber: 4, shards: [] }
    const stored = (format: number) => {
      const json = `{"format":${format},"walSequence":9,"nextShardNumber":4,"shards":[],"cuts":[{"shardNumber":3,"walSequence":9,"offset":20}]}`
      return Buffer.from(`${crc32c(Buffer.from(json)).toString(16).padStart(8, "0")}\n${json}`)
    }
    expect(encodeCatalog(catalog)).toEqual(stored(4))
    for (const format of [1, 2, 3, 4]) expect(decodeCatalog(stored(format))).toEqual(catalog)
    expect(() => decodeCatalog(stored(5))).toThrow(/has format 5/)
    const carrying = { ...catalog, tails: { generation: 2, sizeBytes: 90 } }
    expect(encodeCatalog(carrying).toString("utf8", 9)).toMatch(/^\{"format":4,.*,"tails":\{"generation":2,"sizeBytes":90\}\}$/)
    expect(decodeCatalog(encodeCatalog(carrying))).toEqual(carrying)
  })

  it("block of carried tails", () => {
    const builder = new BlockBuilder(6)
    builder.add(258, bytesOf("abcd"))
    const bytes = builder.finish(2)
    expect(bytes.toString("hex", 4)).toBe("00000016" + "4000000000000000" + "00000102" + "abcd")
    expect(bytes.readUInt32BE(0)).toBe(crc32c(bytes, 4))
  })

  it("index block", () => {
    const builder = new ChunkBuilder()
    builder.begin(100)
    const first = batchOf([
      { key: "a", value: "1" },
      { key: "b", value: "2" }
    ])
    const second = batchOf([{ key: "b", value: "3" }])
    second.writeBigInt64BE(5n, 0)
    builder.add(first, 0, first.length)
    builder.add(second, 0, second.length)
    const block = builder.encode()
    expect(block.toString("hex")).toMatchInlineSnapshot(
      `"c85284890000005000000000000000000000000000000006000000000000006400000000000000f900000000000f424000000006fcae465701000080897a024f00024606010002016101000162020001"`
    )
    const decoded = decodeChunk(Buffer.concat([block, Buffer.alloc(9)]), 0)
    const head = block.subarray(0, decoded?.chunk.details?.position)
    expect(decodeChunk(head, 0, 100, 100 + block.length)).toMatchObject({
      chunk: { details: { position: 100 + head.length } },
      next: 100 + block.length
    })
    expect(decodeChunk(head, 0, 100, 99 + block.length), "the file ends inside the details").toBeUndefined()
    expect(decoded?.next).toBe(block.length)
    expect(decoded?.chunk).toEqual(builder.chunk(0, block))
    const chunk = builder.chunk(0, block)
    expect(chunk).toMatchObject({
      firstOffset: 0,
      endOffset: 6,
      start: 100,
      end: 100 + first.length + second.length,
      maxTimestampMs: 1_000_000
    })
    const details = decodeDetails(chunk, block.subarray(chunk.details?.position))
    expect(details?.batches.map((batch) => [batch.position, batch.baseOffset, batch.endOffset])).toEqual([
      [100, 0, 2],
      [100 + first.length, 5, 6]
    ])
    expect(details?.keys.map(({ key, ordinals }) => [key.toString(), ordinals])).toEqual([
      ["a", [0]],
      ["b", [0, 1]]
    ])
  })

  it("catalog", () => {
    const segment = new Segment(3, 10, 2, 1700000000000)
    Object.assign(segment, { endOffset: 20, sizeBytes: 300, indexBytes: 40, maxTimestampMs: 5, sealed: true, clean: true })
    const bytes = encodeCatalog({
      cuts: [],
      walSequence: 9,
      nextShardNumber: 4,
      shards: [{ number: 3, name: "default/a/0", startOffset: 11, storedOffset: 20, segments: [segment] }]
    })
    const rest = '"walSequence":9,"nextShardNumber":4,"shards":[[3,"default/a/0",11,20,[[10,20,2,300,40,5,1700000000000,1,1]]]]}'
    expect(bytes.toString("utf8", 9)).toBe(`{"format":4,${rest}`)
    expect(decodeCatalog(Buffer.from(`01582fd4\n{"format":1,${rest}`))).toEqual(decodeCatalog(bytes))
    expect(decodeCatalog(bytes).shards[0]?.segments[0]).toEqual(segment)
    for (let at = 0; at < bytes.length; at++) {
      const damaged = Buffer.from(bytes)
      damaged[at] ^= 1
      if (at !== 8) expect(() => decodeCatalog(damaged)).toThrow(/catalog/)
    }
    expect(() => decodeCatalog(bytesOf("00"))).toThrow(/checksum/)
  })
})

it("writes a long catalog in lines that are together one JSON text", () => {
  const shards = Array.from({ length: 1001 }, (_, at) => ({
    number: at + 1,
    name: `default/orders/${at}`,
    startOffset: 0,
    storedOffset: at,
    segments: [new Segment(at + 1, 0, 0, 5)]
  }))
  const cuts = [{ shardNumber: 1, walSequence: 2, offset: 3 }]
  const catalog = { cuts, walSequence: 2, nextShardNumber: 1002, shards } as const
  const bytes = encodeCatalog(catalog)
  expect(decodeCatalog(bytes)).toEqual(catalog)
  const text = JSON.parse(bytes.toString("utf8", 9))
  expect([text.cuts, text.shards.length, text.shards[1000][1]]).toEqual([cuts, 1001, "default/orders/1000"])
})
