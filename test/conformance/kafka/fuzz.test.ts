/**
 * Seeded fuzzing of every Kafka request in every version, against a broker with a small heap. Requests are made from the codec's tables, with
 * names that exist and numbers at their edges; some then have bytes changed. Batches are changed inside a valid checksum and compression.
 */
import { apis } from "@effectmq/kafka/Apis"
import type { Struct, Field } from "@effectmq/kafka/codec/Struct"
import { batchEndOffset, batchLayout, batchRecordCount, sealBatch } from "@effectmq/schemas/record/RecordBatch"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { decompressBatch } from "@effectmq/storage/DecompressBatch"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { afterAll, beforeAll, expect, it } from "vitest"
import { buildBatch, codecs, splitBatches } from "../../../packages/kafka/test/support/batches.js"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { isFull } from "../../support/Full.js"
import { Stretches, stallMs } from "../../support/Stretches.mjs"
import { type Fields, RawKafkaClient } from "../RawKafkaClient.js"

const seeds = Array.from({ length: isFull ? 20 : 1 }, (_, index) => index + 1)

const names = ["a", "a", "b", "c"]
const oddTexts = ["", "__sessions", "__proto__", "#", "a/+", "\u0000", "é".repeat(200), "x".repeat(32_767)]
const configNames = [
  "cleanup.policy",
  "retention.ms",
  "segment.ms",
  "max.compaction.lag.ms",
  "effectmq.mqtt.filter",
  "effectmq.engine"
]
const configValues = ["compact", "0", "1", "-1", "9223372036854775807", "1e9", "a/#", "memory"]
const bitsByType: Readonly<Record<string, number>> = { int8: 7, int16: 15, int32: 31, int64: 52 }
/** With these a request gets past its first checks. */
const usualValues: Fields = {
  resourceType: 2,
  replicationFactor: 1,
  numPartitions: 2,
  sessionTimeoutMs: 6000,
  memberId: "",
  assignments: []
}

const mutated = (given: Buffer, random: SeededRandom, from = 0): Buffer => {
  const bytes = Buffer.from(given)
  const at = random.int(from, bytes.length - 1)
  switch (random.int(0, 3)) {
    case 0:
      return bytes.subarray(0, at)
    case 1:
      return Buffer.concat([bytes.subarray(0, at), bytes.subarray(random.int(from, at))])
    case 2:
      return bytes.fill(random.pick([0, 0x7f, 0x80, 0xff]), at, Math.min(at + random.int(1, 9), bytes.length))
    default:
      bytes[at] ^= 1 << random.int(0, 7)
      return bytes
  }
}

const batchOf = (random: SeededRandom): Buffer => {
  const records = Array.from(
    { length: random.int(1, 4) },
    () => [random.pick(["k", null]), random.pick([0, 3, 200, null]), random.int(0, 2 ** 40)] as const
  )
  const batch = buildBatch({ codec: random.pick(codecs), records }, (bytes) =>
    random.chance(0.4) ? mutated(bytes, random) : bytes
  )
  if (random.chance(0.6)) return batch
  const changed = mutated(batch, random, batchLayout.attributes)
  sealBatch(changed, 0, changed.length, batchRecordCount(changed))
  return changed
}

const requestOf = (request: Struct, version: number, topicIds: ReadonlyArray<string>, random: SeededRandom): Fields => {
  let longArrays = random.chance(0.03) ? 1 : 0
  const scalarOf = (type: string, path: string): unknown => {
    if (type === "bool") return random.chance(0.3)
    if (type === "uuid") return random.pick([...topicIds, "0".repeat(32), "f".repeat(32)])
    if (type === "records") return batchOf(random)
    if (type === "bytes") return mutated(Buffer.from("000000000001000161", "hex"), random)
    if (type === "string") {
      if (random.chance(0.15)) return random.pick(oddTexts)
      return random.pick(path.endsWith("configs.name") ? configNames : path.endsWith("configs.value") ? configValues : names)
    }
    const edge = 2 ** bitsByType[type]
    return random.pick([0, 0, 0, 1, -1, -1, random.int(-7, 100), edge - 1, -edge])
  }
  const fieldOf = (name: string, { nullableSince, wire }: Field<unknown, unknown>, path: string): unknown => {
    if (name in usualValues && random.chance(0.7)) return usualValues[name]
    if (nullableSince !== undefined && version >= nullableSince && random.chance(0.2)) return null
    const one = () => (wire.struct === undefined ? scalarOf(wire.name.replace("[]", ""), path) : structOf(wire.struct, path))
    if (!wire.name.startsWith("[]")) return one()
    return Array.from({ length: random.chance(0.5) && longArrays-- > 0 ? 200 : random.int(0, 3) }, one)
  }
  const structOf = ({ fields }: Struct, path: string): Fields =>
    Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, fieldOf(name, field, `${path}.${name}`)]))
  return { ...structOf(request, ""), maxWaitMs: 0, acks: random.pick([1, -1, -1, 5]) }
}

let broker: BrokerProcess
let port: number
const stretches = new Stretches()
beforeAll(async () => {
  port = await freePort()
  const settings = { "kafka.tcp.port": port, "kafka.groups.initialDelayMs": 0 }
  broker = await BrokerProcess.start({
    settings,
    environment: { NODE_OPTIONS: `--max-old-space-size=192 ${stretches.nodeFlag}` }
  })
  stretches.takeLongestMs()
})
afterAll(async () => {
  await broker?.remove()
  stretches.remove()
})

const expectSound = async () => {
  expect(broker.isRunning, broker.output).toBe(true)
  expect(broker.output.split("\n").filter((line) => /"level":"error"|client failed|^\s+at /.test(line))).toEqual([])
  expect(stretches.takeLongestMs()).toBeLessThan(stallMs)
  expect(broker.residentBytes()).toBeLessThan(512 * 1024 * 1024)
  const heldBytes = async () => {
    const metrics = await (await fetch(`${broker.adminUrl}/metrics`, { headers: broker.adminHeaders })).text()
    return /^effectmq_connections_memory_bytes\S* (\d+)/m.exec(metrics)?.[1]
  }
  await expect.poll(heldBytes, { timeout: 20_000 }).toBe("0")
}

it.each(seeds)("every request is answered or ends its own connection, seed %i", async (seed) => {
  const random = new SeededRandom(seed)
  const bystander = await RawKafkaClient.open(port)
  let client = await RawKafkaClient.open(port)
  let topicIds: ReadonlyArray<string> = []
  for (let count = 0; count < 2000; count++) {
    if (count % 50 === 0) {
      const { topics } = await bystander.call("Metadata", 12, { topics: [{ name: "a" }, { name: "b" }] })
      topicIds = topics.map(({ topicId }: Fields) => topicId)
    }
    const { name, request, versions } = random.pick(apis).table
    const version = random.int(...versions)
    const whole = client.encode(name, version, requestOf(request, version, topicIds, random))
    const frame = random.chance(0.25) ? mutated(whole, random, 4) : whole
    frame.writeInt32BE(frame.length - 4)
    client.socket.write(frame)
    // The others may rightly wait, or end the connection.
    if (frame === whole && !/JoinGroup|SyncGroup|Sasl/.test(name)) await client.answer(name, version)
    else {
      await new Promise((resolve) => client.socket.end().once("close", resolve))
      client = await RawKafkaClient.open(port)
      if (random.chance(0.8)) await client.call("Metadata", 9, { topics: [] })
    }
  }
  client.socket.destroy()
  await expectSound()
  bystander.socket.destroy()
})

it.each(seeds)("every batch that is acknowledged can be read, seed %i", async (seed) => {
  const random = new SeededRandom(seed, 1)
  const client = await RawKafkaClient.open(port)
  const name = `batches-${seed}`
  const configs = [{ name: "retention.ms", value: "-1" }]
  await client.call("CreateTopics", 7, { topics: [{ name, numPartitions: 1, replicationFactor: 1, configs }] })
  const partitionData = Array.from({ length: 4000 }, () => ({ records: batchOf(random) }))
  const { responses } = await client.call("Produce", 9, { acks: -1, topicData: [{ name, partitionData }] })
  const taken = partitionData.filter((_, index) => responses[0].partitionResponses[index].errorCode === 0)
  expect(taken.length).toBeGreaterThan(1000)
  expect(taken.length).toBeLessThan(3000)
  const end = taken.reduce((sum, { records }) => sum + batchRecordCount(records), 0)
  for (let next = 0; next < end;) {
    const topics = [{ topic: name, partitions: [{ fetchOffset: next, partitionMaxBytes: 1_000_000 }] }]
    const batches = splitBatches((await client.call("Fetch", 11, { topics })).responses[0].partitions[0].records)
    expect(batches.length).toBeGreaterThan(0)
    for (const batch of batches) {
      forEachRecord(decompressBatch(batch), (record) => {
        expect([record.offset, record.headers().length]).toEqual([next++, record.headerCount])
      })
      expect(batchEndOffset(batch)).toBe(next)
    }
  }
  // A connection keeps the partitions of its last fetch, and they count in its memory.
  client.socket.destroy()
  await expectSound()
})

it("starts again with all that it has stored", async () => {
  await broker.stop()
  await broker.start()
  stretches.takeLongestMs()
  const client = await RawKafkaClient.open(port)
  expect((await client.call("ListGroups", 4)).errorCode).toBe(0)
  expect(await client.produced("batches-1", 1)).toBe(0)
  await expectSound()
  client.socket.destroy()
})
