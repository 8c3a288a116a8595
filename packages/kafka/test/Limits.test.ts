/**
 * What one client may cost: counts in requests, work per turn, and memory.
 */
import { decompressBatchAsync } from "@effectmq/storage/DecompressBatch"
import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { afterEach, describe, expect, it } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { defaultGroupLimits } from "../src/options/GroupCoordinatorLimits.js"
import { limits } from "../src/limits.js"
import { buildBatch, splitBatches } from "./support/batches.js"
import { batchOf, type Fields, KafkaWorld, produceOf, type TestClient, until, type WorldOptions } from "./support/KafkaWorld.js"

const budget = new Budget()

const mebibyte = 1024 * 1024
let world: KafkaWorld
afterEach(() => world.close())

const connect = async () => {
  const client = world.connect()
  await client.call("Metadata", 9, { topics: [] })
  return client
}

const open = async (options: WorldOptions = {}) => {
  world = await KafkaWorld.make(options)
  await world.createTopic("t", { partitions: 1024 })
  return connect()
}

const times = <A>(length: number, make: (index: number) => A) => Array.from({ length }, (_, index) => make(index))
const closed = (client: TestClient) => until(() => client.socket.closed())
const zstdOf = (sizeBytes: number) => buildBatch({ codec: "zstd", records: [["k", sizeBytes, Date.now()]] })

it.each([
  ["elements", times(limits.requestElementsMax + 1, () => "g")],
  ["very long strings", times(101, () => "g".repeat(20_000))],
  ["bytes", times(1700, () => "g".repeat(10_000))]
])("a request with too many %s ends its connection", async (_, groups) => {
  const client = await open()
  client.send("DescribeGroups", 5, { groups })
  await closed(client)
})

it("a higher limit on elements raises the limit on the bytes of a request too", async () => {
  const client = await open({ kafka: { requestElementsMax: 110_000 } })
  const { results } = await client.call("DeleteGroups", 2, { groupsNames: times(1700, (at) => String(at).padEnd(10_000, "g")) })
  expect(results).toHaveLength(1700)
})

describe("another client is answered during", () => {
  const partitions = times(5000, (partition) => ({ partition, index: 0, timestamp: -1, records: batchOf(["v"]) }))
  const topics = [{ name: "t", topic: "t", partitions, partitionData: partitions }]
  it.each<[string, number, Fields]>([
    ["Produce", 9, { acks: 1, topicData: topics }],
    ["Fetch", 11, { topics }],
    ["ListOffsets", 7, { topics }],
    ["OffsetForLeaderEpoch", 4, { topics }],
    ["DescribeConfigs", 4, { resources: times(2000, () => ({ resourceType: 2, resourceName: "t" })) }],
    ["DescribeGroups", 5, { groups: times(5000, String) }]
  ])("a long %s", async (api, version, request) => {
    let checks = 0
    let checksAtOther = 0
    const allow = (name: string) => {
      if (name === "$groups/other") checksAtOther = checks
      else if (++checks === 1) other.send("Heartbeat", 4, { groupId: "other" })
      return true
    }
    const client = await open({ permissions: () => ({ publish: allow, subscribe: allow }) })
    const other = await connect()
    await client.call(api, version, request)
    await other.frame()
    expect(checksAtOther).toBeLessThan(checks)
  })
})

describe("a batch that unpacks to much", () => {
  it("keeps its place before later ones, also if its producer has left", async () => {
    const client = await open()
    await client.produce("t", ["opens the partition"])
    const shard = await world.shard("t")
    const batches = [zstdOf(8 * mebibyte), batchOf(["small"])]
    for (const batch of batches) client.send("Produce", 9, produceOf("t", batch, { acks: 0 }))
    client.socket.end()
    await until(() => shard.committedOffset() === 3)
    const stored = await world.run(shard.read(1, { bytesMax: mebibyte }))
    expect(stored.batches.map(({ length }) => length)).toEqual(batches.map(({ length }) => length))
  })

  it("is refused beyond an eighth of a small node's working memory, but a stored one is still read", async () => {
    const client = await open({ budget })
    const produce = async (sizeBytes: number) =>
      (await client.call("Produce", 9, produceOf("t", zstdOf(sizeBytes)))).responses[0].partitionResponses[0].errorCode
    budget.update({ workingBytes: 1500 * mebibyte })
    expect(await produce(12 * mebibyte)).toBe(0)
    budget.update({ workingBytes: 80 * mebibyte })
    expect([await produce(12 * mebibyte), await produce(8 * mebibyte)]).toEqual([ErrorCode.messageTooLarge, 0])
    const { batches } = await world.run((await world.shard("t")).read(0, { bytesMax: 1 }))
    expect((await decompressBatchAsync(batches[0])).length).toBeGreaterThan(12 * mebibyte)
  })

  it("is refused beyond 64 MiB", async () => {
    const { responses } = await (await open()).call("Produce", 9, produceOf("t", zstdOf(64 * mebibyte)))
    expect(responses[0].partitionResponses[0].errorCode).toBe(ErrorCode.messageTooLarge)
  })
})

describe("with a small memory budget", () => {
  const small = { limits: { memoryBytesMax: 2 * mebibyte } }
  const value = "v".repeat(300_000)

  it("announced lengths take none of it, and the largest unfinished request gives way", async () => {
    const client = await open(small)
    const [silent, holder] = [await connect(), await connect()]
    const beginning = Buffer.alloc(mebibyte)
    beginning.writeInt32BE(2 * mebibyte - 10_000)
    silent.socket.write(beginning.subarray(0, 5))
    holder.socket.write(beginning)
    await until(() => holder.socket.unreadBytes() === 0)
    expect((await client.produce("t", [value])).errorCode).toBe(0)
    await closed(holder)
    expect(silent.socket.closed()).toBeFalsy()
  })

  it("fetches get smaller, and everything is given back", async () => {
    const client = await open(small)
    const topics = [{ topic: "t", partitions: [{ partitionMaxBytes: 16 * mebibyte }] }]
    for (let round = 0; round < 20; round++) {
      await client.produce("t", [value])
      expect(splitBatches((await client.call("Fetch", 11, { topics })).responses[0].partitions[0].records)).toHaveLength(1)
    }
  })

  it("an answer that does not fit ends its connection", async () => {
    const logged: Array<string> = []
    const client = await open({ ...small, onLog: (line) => logged.push(line) })
    client.send("DescribeConfigs", 4, { resources: times(3000, () => ({ resourceType: 2, resourceName: "t" })) })
    await closed(client)
    await until(() => logged.includes("a response to a Kafka client is too large"))
  })
})

describe("groups", () => {
  const commit = async (client: TestClient, groupId: string, count: number) => {
    const topics = [{ name: "t", partitions: times(count, (partitionIndex) => ({ partitionIndex })) }]
    return (await client.call("OffsetCommit", 8, { groupId, topics })).topics[0].partitions[0].errorCode
  }

  it("refuse a commit that its group's name would make huge, and a member with too many protocols", async () => {
    const client = await open()
    expect(await commit(client, "g".repeat(30_000), 1000)).toBe(ErrorCode.invalidCommitOffsetSize)
    const protocols = times(limits.protocolsPerMemberMax + 1, (index) => ({ name: String(index) }))
    expect((await client.call("JoinGroup", 9, { groupId: "g", protocols })).errorCode).toBe(ErrorCode.invalidRequest)
  })

  it("stop growing at their limit, go on committing, and have room again after a deletion", async () => {
    const client = await open({ kafka: { groups: { ...defaultGroupLimits, bytesMax: 200_000 } } })
    expect(await commit(client, "a", 1000)).toBe(0)
    expect(await commit(client, "b", 1000)).toBe(ErrorCode.invalidCommitOffsetSize)
    expect(await commit(client, "a", 1000)).toBe(0)
    await client.call("DeleteGroups", 2, { groupsNames: ["a"] })
    expect(await commit(client, "b", 1000)).toBe(0)
  })
})
