/**
 * Records that were sent are kept, and the log tells of those that are refused or cannot be read.
 */
import * as Latch from "effect/Latch"
import { batchLayout, batchMaxTimestampMs, sealBatch, setMaxTimestamp } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { batchOf, KafkaWorld, produceOf, type TestClient, until } from "./support/KafkaWorld.js"

let world: KafkaWorld
let client: TestClient
let logged: Array<string>

beforeEach(async () => {
  logged = []
  world = await KafkaWorld.make({ onLog: (line) => logged.push(line) })
  await world.createTopic("t", { retentionMs: 3_600_000 })
  client = world.connect()
})
afterEach(() => world.close())

const produce = async (batch: Buffer, topic = "t") =>
  (await client.call("Produce", 9, produceOf(topic, batch))).responses[0].partitionResponses[0].errorCode

const offsetAt = async (timestamp: number) => {
  const { topics } = await client.call("ListOffsets", 7, { topics: [{ name: "t", partitions: [{ timestamp }] }] })
  return topics[0].partitions[0].offset
}

const longPoll = { maxWaitMs: 60_000, minBytes: 1, topics: [{ topic: "t", partitions: [{ partitionMaxBytes: 1000 }] }] }

describe("a batch without its greatest timestamp, as Sarama sends it", () => {
  const batchAt = (...timestampsMs: ReadonlyArray<number>) => {
    const builder = new RecordBatchBuilder()
    for (const timestampMs of timestampsMs) builder.append(timestampMs, undefined, Buffer.from("v"))
    const batch = builder.finish()
    setMaxTimestamp(batch, -1)
    sealBatch(batch, 0, batch.length, timestampsMs.length)
    return batch
  }

  it("outlives retention, and is found by time", async () => {
    const nowMs = Date.now()
    expect(await produce(batchAt(nowMs - 20, nowMs, nowMs - 10))).toBe(0)
    await world.clean()
    expect([await offsetAt(-2), await offsetAt(nowMs - 5), await offsetAt(nowMs + 1)]).toEqual([0, 1, -1])
  })

  it("gets the exact time of its newest record, whatever the size of the timestamp's delta", async () => {
    const baseMs = Date.now() - 2 ** 21
    const shard = await world.shard("t")
    for (const deltaMs of [6, 13, 20].flatMap((bits) => [2 ** bits - 1, 2 ** bits, -(2 ** bits), -(2 ** bits) - 1])) {
      const offset = shard.endOffset()
      expect(await produce(batchAt(baseMs, baseMs + deltaMs))).toBe(0)
      const { batches } = await world.run(shard.read(offset, { bytesMax: 1 }))
      expect(batchMaxTimestampMs(batches[0])).toBe(baseMs + Math.max(deltaMs, 0))
    }
  })

  it("is kept from its arrival if its records have no time either", async () => {
    expect(await produce(batchAt(-1))).toBe(0)
    await world.clean()
    expect(await offsetAt(-2)).toBe(0)
  })

  it("is refused if it is damaged or from the future", async () => {
    const damaged = batchAt(Date.now())
    damaged[damaged.length - 2] = 0
    expect(await produce(damaged)).toBe(ErrorCode.corruptMessage)
    expect(await produce(batchAt(Date.now(), Date.now() + 7_200_000))).toBe(ErrorCode.invalidTimestamp)
  })
})

it.each([
  ["producerId", ErrorCode.invalidRecord],
  ["baseTimestamp", ErrorCode.invalidTimestamp]
] as const)("a %s that could not be read back at the next start is refused, and logged", async (field, errorCode) => {
  await world.createTopic("any", { settings: [{ key: "message.timestamp.after.max.ms", value: "9223372036854775807" }] })
  const batch = batchOf(["v"], { producerId: 1, producerEpoch: 0, baseSequence: 0 })
  batch.writeBigInt64BE(2n ** 60n, batchLayout[field])
  sealBatch(batch, 0, batch.length, 1)
  expect(await produce(batch, "any")).toBe(errorCode)
  await until(() => logged.includes("refused records from a Kafka client"))
})

it("records with acks=0 are stored although their producer has left before the partition was open", async () => {
  const shard = await world.shard("t")
  const engine = await world.run(Effect.flatMap(ShardEngines, (engines) => engines.engine("memory")))
  const disk = Latch.makeUnsafe()
  const open = engine.open.bind(engine)
  vi.spyOn(engine, "open").mockImplementation((...given) => disk.whenOpen(open(...given)))
  for (const value of ["a", "b", "c"]) client.send("Produce", 9, produceOf("t", batchOf([value]), { acks: 0 }))
  client.socket.end()
  await until(() => client.socket.closed())
  disk.openUnsafe()
  await until(() => shard.committedOffset() === 3)
})

it("a partition that cannot be read is logged", async () => {
  await client.produce("t", ["v"])
  vi.spyOn(await world.shard("t"), "read").mockReturnValue(Effect.fail(new StorageError({ reason: "io", message: "EIO" })))
  expect((await client.call("Fetch", 11, longPoll)).responses[0].partitions[0].errorCode).toBe(ErrorCode.kafkaStorageError)
  await until(() => logged.includes("a partition cannot be read"))
})

it("large requests behind one that waits are left unread", async () => {
  await client.call("Metadata", 9, { topics: [] })
  client.send("Fetch", 11, longPoll)
  const large = produceOf("t", Buffer.alloc(9 * 1024 * 1024))
  for (let count = 0; count < 3; count++) client.send("Produce", 9, large)
  const other = world.connect()
  for (let count = 0; count < 10; count++) await other.call("ApiVersions", 3)
  expect(client.socket.unreadBytes()).toBeGreaterThan(0)
  await other.produce("t", ["ends the wait"])
  await until(() => client.socket.unreadBytes() === 0)
})

it.each([
  ["not-owner", ErrorCode.notLeaderOrFollower],
  ["io", ErrorCode.kafkaStorageError]
] as const)("a partition whose opening fails with %s gives the code %i", async (reason, errorCode) => {
  await client.call("Metadata", 9, { topics: [] })
  const engine = await world.run(Effect.flatMap(ShardEngines, (engines) => engines.engine("memory")))
  vi.spyOn(engine, "open").mockReturnValue(Effect.fail(new StorageError({ reason, message: "refused" })))
  expect(await produce(batchOf(["a"]))).toBe(errorCode)
  expect(logged.includes("a partition cannot be opened")).toBe(reason === "io")
})

it("records with acks=0 that cannot be stored are logged", async () => {
  client.send("Produce", 9, produceOf("nowhere", batchOf(["a"]), { acks: 0 }))
  await until(() => logged.includes("dropped records of a Kafka producer with acks=0"))
})
