/**
 * A topic's `compression.type`.
 */
import { syncBuiltinESMExports } from "node:module"
import zlib from "node:zlib"
import { batchCompression, validateBatch } from "@effectmq/schemas/record/RecordBatch"
import { decompressBatch } from "@effectmq/storage/DecompressBatch"
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { type BatchPlan, buildBatch, codecs, splitBatches } from "./support/batches.js"
import { KafkaWorld, produceOf, type TestClient } from "./support/KafkaWorld.js"

let world: KafkaWorld
let client: TestClient
beforeAll(async () => {
  world = await KafkaWorld.make()
  client = world.connect()
})
afterAll(() => world.close())

const create = (name: string, texts: Readonly<Record<string, string>>) => {
  const configs = Object.entries(texts).map(([name, value]) => ({ name, value }))
  return client.call("CreateTopics", 7, { topics: [{ name, numPartitions: 1, replicationFactor: 1, configs }] })
}
const produce = async (topic: string, plan: BatchPlan) =>
  (await client.call("Produce", 9, produceOf(topic, buildBatch(plan)))).responses[0].partitionResponses[0]
const stored = async (topic: string) => {
  const { responses } = await client.call("Fetch", 12, { topics: [{ topic, partitions: [{ partitionMaxBytes: 2 ** 20 }] }] })
  return splitBatches(responses[0].partitions[0].records)
}

const records: BatchPlan["records"] = [
  ["k", 5000, Date.now()],
  [null, null, Date.now()]
]

it.each(codecs)("%s is what every batch is stored with, and nothing else changes", async (target) => {
  await create(target, { "compression.type": target === "none" ? "uncompressed" : target })
  for (const codec of codecs) await produce(target, { records, codec })
  const batches = await stored(target)
  expect(batches.map((batch) => [batchCompression(batch), validateBatch(batch)])).toEqual(codecs.map(() => [target, undefined]))
  const afterEpoch = (batch: Uint8Array) => Buffer.from(batch.subarray(16))
  for (const batch of batches) expect(afterEpoch(decompressBatch(batch))).toEqual(afterEpoch(buildBatch({ records })))
})

it("the level acts", async () => {
  const sizeAt = async (level: string) => {
    await create(`level${level}`, { "compression.type": "gzip", "compression.gzip.level": level })
    await produce(`level${level}`, { records: [["k", 100_000, Date.now()]] })
    return (await stored(`level${level}`))[0]?.length ?? 0
  }
  expect(await sizeAt("9")).toBeLessThan(await sizeAt("1"))
})

it("at a high level one batch is compressed at a time, and never above 19", async () => {
  await create("costly", { "compression.type": "zstd", "compression.zstd.level": "22" })
  const packing = { now: 0, most: 0, level: 0 }
  const { zstdCompress } = zlib
  const spy = vi.spyOn(zlib, "zstdCompress").mockImplementation((bytes, options, done) => {
    packing.most = Math.max(packing.most, ++packing.now)
    packing.level = Number(options.params?.[zlib.constants.ZSTD_c_compressionLevel])
    zstdCompress(bytes, options, (error, packed) => {
      packing.now--
      done(error, packed)
    })
  })
  syncBuiltinESMExports()
  onTestFinished(() => {
    spy.mockRestore()
    syncBuiltinESMExports()
  })
  const producers = Array.from({ length: 4 }, () => world.connect())
  await Promise.all(producers.map((one) => one.call("Produce", 9, produceOf("costly", buildBatch({ records })))))
  expect([(await stored("costly")).length, packing.most, packing.level]).toEqual([4, 1, 19])
})

it("a damaged batch, and one that outgrows the topic's limit, are refused", async () => {
  await create("small", { "compression.type": "uncompressed", "max.message.bytes": "2000" })
  expect((await produce("small", { records, codec: "zstd", defect: "checksum" })).errorCode).toBe(ErrorCode.corruptMessage)
  expect(await produce("small", { records, codec: "zstd" })).toMatchObject({
    errorCode: ErrorCode.messageTooLarge,
    errorMessage: expect.stringContaining("compression.type")
  })
})
