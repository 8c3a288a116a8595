/**
 * Kafka's rules for compaction and tombstones, on every engine. Only the date is false: engines clean by their own timers.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import {
  batchHeaderSizeBytes,
  batchLayout,
  readBatchHeader,
  sealBatch,
  setBaseOffset
} from "@effectmq/schemas/record/RecordBatch"
import { type FinishOptions, RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { decompressBatch } from "@effectmq/storage/DecompressBatch"
import * as FileEngine from "@effectmq/storage/FileEngine"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import * as RocksEngine from "@effectmq/storage/RocksEngine"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import { codecOf } from "../src/batches/Codecs.js"
import { CompactionPass } from "../src/compaction/CompactionPass.js"
import { engineOver, faultyStore } from "./ObjectSupport.js"
import { appendBatch, batchOf, type Running, recordsOf, run, start } from "./Support.js"

const hourMs = 3_600_000
const compacted = { durability: "os", cleanup: "compact", tombstoneRetentionMs: hourMs } as const
const producer = (producerId: number, baseSequence = 0): FinishOptions => ({ producerId, producerEpoch: 0, baseSequence })

/** `a=1 b` is a value of a and a tombstone of b. */
const batch = (text: string, options: FinishOptions = {}, timestampMs = Date.now()): Buffer => {
  const builder = new RecordBatchBuilder()
  for (const [key, value] of text.split(" ").map((word) => word.split("="))) {
    builder.append(timestampMs, key, value === undefined ? undefined : Buffer.from(value))
  }
  return builder.finish(options)
}

const batchesOf = async (shard: Shard): Promise<Array<Uint8Array>> => {
  const all: Array<Uint8Array> = []
  for (let offset = shard.startOffset(); offset < shard.committedOffset();) {
    const { batches, nextOffset } = await run(shard.read(offset, { bytesMax: 100_000 }))
    all.push(...batches)
    offset = nextOffset
  }
  return all
}

const textOf = async (shard: Shard): Promise<string> =>
  recordsOf((await batchesOf(shard)).map(decompressBatch))
    .map(({ key, value }) => (value === undefined ? key : `${key}=${value}`))
    .join(" ")

const becomes = (shard: Shard, text: string) => expect.poll(() => textOf(shard), { interval: 5, timeout: 20_000 }).toBe(text)

const engines = {
  memory: (_: string, cleanIntervalMs: number) => MemoryEngine.layer({ cleanIntervalMs }),
  file: (directory: string, cleanIntervalMs: number) => FileEngine.layer({ directory, cleanIntervalMs, walFileBytes: 65_536 }),
  rocksdb: (directory: string, cleanIntervalMs: number) => RocksEngine.layer({ directory, cleanIntervalMs }),
  objects: (_: string, cleanIntervalMs: number) => engineOver(faultyStore().inner, { cleanIntervalMs })
}

describe.each(Object.entries(engines))("%s", (name, layerOf) => {
  let folder: string
  let running: Running
  let nowMs: number
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "effectmq-compaction-"))
    nowMs = Date.UTC(2030, 0)
    vi.spyOn(Date, "now").mockImplementation(() => nowMs)
  })
  afterEach(async () => {
    await running.close()
    vi.restoreAllMocks()
    rmSync(folder, { recursive: true, force: true })
  })
  const open = async (options: Partial<ShardOptions> = {}, cleanIntervalMs = hourMs) => {
    running = await start(layerOf(folder, cleanIntervalMs))
    return running.open("a", { ...compacted, ...options })
  }
  const clean = () => run(running.engine.clean)

  it("keeps a key deleted whose value was a producer's last record, and that producer's sequence for a day", async () => {
    const shard = await open()
    await appendBatch(shard, batch("gone=1", producer(1, 7)))
    await appendBatch(shard, batch("gone other=1", producer(2)))
    await clean()
    expect(await textOf(shard)).toBe("gone other=1")
    nowMs += hourMs
    await clean()
    expect(await textOf(shard)).toBe("other=1")
    expect(readBatchHeader((await batchesOf(shard))[0])).toMatchObject({ producerId: 1, baseSequence: 7, recordCount: 0 })
    nowMs += 24 * hourMs
    await appendBatch(shard, batch("other=2"))
    await clean()
    // The batch of producer 2 has only now lost its last record.
    expect((await batchesOf(shard)).map((one) => readBatchHeader(one).producerId)).toEqual([2, -1])
    nowMs += 24 * hourMs
    await appendBatch(shard, batch("other=3"))
    await clean()
    expect(await batchesOf(shard)).toHaveLength(1)
  })

  it("keeps the headers of a producer's last five batches for a day, however old their timestamps are", async () => {
    let shard = await open()
    for (let sequence = 0; sequence < 7; sequence++) await appendBatch(shard, batch("a=1", producer(1, sequence), 1000))
    const sequencesAfterPass = async () => {
      await appendBatch(shard, batch("a=2"))
      await clean()
      const headers = (await batchesOf(shard)).map((one) => readBatchHeader(one))
      return headers.filter(({ producerId }) => producerId === 1).map(({ baseSequence }) => baseSequence)
    }
    expect(await sequencesAfterPass()).toEqual([2, 3, 4, 5, 6])
    if (name === "file" || name === "rocksdb") {
      await running.close()
      shard = await open()
    }
    nowMs += 24 * hourMs - 1
    expect(await sequencesAfterPass()).toEqual([2, 3, 4, 5, 6])
    await appendBatch(shard, batch("a=1", producer(1, 7), 1000))
    expect(await sequencesAfterPass()).toEqual([2, 3, 4, 5, 6, 7])
    nowMs += 1
    expect(await sequencesAfterPass()).toEqual([7])
    nowMs += 24 * hourMs
    expect(await sequencesAfterPass()).toEqual([])
    expect(await textOf(shard)).toBe("a=2")
  })

  it("counts a tombstone's retention from its first compaction, also over a restart", async () => {
    const layer = layerOf(folder, hourMs)
    running = await start(layer)
    let shard = await running.open("a", compacted)
    await appendBatch(shard, batch("a=1 a b=1", {}, 1000))
    await clean()
    if (name !== "memory") {
      await running.close()
      running = await start(layer)
      shard = await running.open("a", compacted)
    }
    expect(recordsOf(await batchesOf(shard)).map(({ timestampMs }) => timestampMs)).toEqual([1000, 1000])
    nowMs += hourMs - 1
    await appendBatch(shard, batch("b=2"))
    await clean()
    expect(await textOf(shard)).toBe("a b=2")
    nowMs += 1
    await clean()
    expect(await textOf(shard)).toBe("b=2")
  })

  it("leaves each batch in its compression", async () => {
    const shard = await open()
    const codecs = ["gzip", "snappy", "lz4", "zstd"] as const
    for (const [index, codec] of codecs.entries()) {
      const plain = batch(`old=1 ${codec}=1 no-${codec}`)
      const records = await codecOf(codec).pack(plain.subarray(batchHeaderSizeBytes))
      const packed = Buffer.concat([plain.subarray(0, batchHeaderSizeBytes), records])
      packed[batchLayout.attributes + 1] = index + 1
      sealBatch(packed, 0, packed.length, 3)
      await appendBatch(shard, packed)
    }
    await clean()
    expect(await textOf(shard)).toBe("gzip=1 no-gzip snappy=1 no-snappy lz4=1 no-lz4 old=1 zstd=1 no-zstd")
    expect((await batchesOf(shard)).map((one) => readBatchHeader(one).compression)).toEqual(codecs)
  })

  it("tells long keys apart", async () => {
    const shard = await open()
    const key = "k".repeat(100)
    await appendBatch(shard, batch(`${key}a=1 ${key}b=1 ${key}a=2`))
    await clean()
    expect(await textOf(shard)).toBe(`${key}b=1 ${key}a=2`)
  })

  it("compacts a quiet shard after segmentMs, and removes its tombstones in time", async () => {
    const shard = await open({ segmentMs: 1000 }, 2)
    await appendBatch(shard, batch("a=1 b=1 a=2 b"))
    nowMs += 1001
    await becomes(shard, "a=2 b")
    nowMs += hourMs
    await becomes(shard, "a=2")
  })

  it("waits for the dirty ratio, but no longer than the greatest lag", async () => {
    const shard = await open({ segmentMs: 1000, dirtyRatioMin: 1, compactionLagMaxMs: hourMs }, 2)
    const witness = await running.open("witness", { ...compacted, segmentMs: 1000, dirtyRatioMin: 0 })
    await appendBatch(shard, batch("a=1 a=2"))
    for (const round of [1, 2]) {
      await appendBatch(witness, batch(`a=0 a=${round}`))
      nowMs += 1001
      await becomes(witness, `a=${round}`)
    }
    expect(await textOf(shard)).toBe("a=1 a=2")
    nowMs += hourMs
    await becomes(shard, "a=2")
  })

  it("ends the active segment at the greatest lag", async () => {
    const shard = await open({ segmentMs: 100 * hourMs, compactionLagMs: hourMs, compactionLagMaxMs: hourMs }, 2)
    await appendBatch(shard, batch("a=1 a=2"))
    nowMs += hourMs + 1
    await becomes(shard, "a=2")
  })
})

describe("a tombstone does not expire", () => {
  const keptAfter = async (first: Buffer, cleanEnd: number) => {
    const tombstone = batch("a")
    setBaseOffset(tombstone, 1)
    const pass = new CompactionPass({ cleanEnd, nowMs: Date.now(), tombstoneRetentionMs: 0 })
    for (const one of [first, tombstone]) await pass.note(one)
    return [(await pass.filter(first)) === first, (await pass.filter(tombstone)) === tombstone]
  }

  it("behind a value that an earlier release has left", async () => {
    expect(await keptAfter(batch("a=1", producer(1)), 2)).toEqual([true, true])
    expect(await keptAfter(batch("b=1", producer(1)), 2)).toEqual([true, false])
  })

  it("behind a batch that cannot be read", async () => {
    const unreadable = batchOf([{ key: "a", value: "1" }])
    unreadable[batchLayout.attributes + 1] = 1
    expect(await keptAfter(unreadable, 0)).toEqual([true, true])
  })
})
