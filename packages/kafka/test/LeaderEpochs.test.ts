/**
 * A partition of node 2 comes to node 1, which is asked.
 */
import { readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { afterEach, describe, expect, it } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { type Fields, KafkaWorld, type TestClient } from "./support/KafkaWorld.js"

const engineNamed = (name: string, isShared: boolean) =>
  Layer.effect(
    ShardEngine,
    Effect.map(ShardEngine, (engine) => ({ ...engine, name, isShared }))
  ).pipe(Layer.provide(MemoryEngine.layer()))

describe("a partition whose node is lost", () => {
  let world: KafkaWorld
  let client: TestClient
  afterEach(() => world.close())
  const topic = { tenant: "default", name: "t" }

  const lose = async (engine: string) => {
    world = await KafkaWorld.make({
      isRegistered: true,
      engines: [engineNamed("disk", false), engineNamed("bucket", true)]
    })
    client = world.connect()
    for (const nodeId of [2, 3]) await world.registerNode({ nodeId, name: `node-${nodeId}` })
    await world.createTopic("t", { engine, partitions: 2, owners: [2, 1] })
    for (const nodeId of [2, 3]) await world.submit({ _tag: "FenceNode", nodeId })
  }
  const takeOver = async () => {
    await world.submit({ _tag: "PlaceTopic", ...topic, partitions: [0], sharedEngine: "bucket" })
    await client.produce("t", ["a", "b"], { partitionLeaderEpoch: 9 })
  }
  const epochs = async (api = "Metadata", version = 9) =>
    (await client.call(api, version, { topics: [{ name: "t" }] })).topics[0].partitions.map((one: Fields) => one.leaderEpoch)
  const ask = async (api: string, version: number, fields: Fields = {}) => {
    const partitions = [{ partition: 0, partitionIndex: 0, fetchOffset: 0, partitionMaxBytes: 1, timestamp: -1, ...fields }]
    const answer = await client.call(api, version, { topics: [{ topic: "t", name: "t", partitions }] })
    return (answer.topics ?? answer.responses)[0].partitions[0]
  }
  const endOf = async (leaderEpoch: number) => (await ask("OffsetForLeaderEpoch", 4, { leaderEpoch })).endOffset
  const batchEpoch = async () => readBatchHeader((await ask("Fetch", 12)).records).partitionLeaderEpoch

  it("gets the next epoch with its next leader, which refuses any other", async () => {
    await lose("bucket")
    expect(await epochs()).toEqual([0, 0])
    await takeOver()
    await world.submit({ _tag: "ConfigureTopic", ...topic, partitions: 3 })
    expect(await epochs()).toEqual([1, 0, 0])
    expect(await epochs("DescribeTopicPartitions", 0)).toEqual([1, 0, 0])
    expect(await ask("ListOffsets", 5)).toMatchObject({ offset: 2, leaderEpoch: 1 })
    for (const [api, version] of Object.entries({ Fetch: 12, ListOffsets: 5, OffsetForLeaderEpoch: 4 })) {
      const codes: Array<number> = []
      for (const currentLeaderEpoch of [-1, 0, 1, 2]) codes.push((await ask(api, version, { currentLeaderEpoch })).errorCode)
      expect(codes, api).toEqual([0, ErrorCode.fencedLeaderEpoch, 0, ErrorCode.unknownLeaderEpoch])
    }
  })

  it("reports the epoch of a record, and not the current one, for every lookup that finds a record", async () => {
    await lose("bucket")
    await takeOver()
    const epochs: Array<number> = []
    for (const timestamp of [-1, -2, -3, -4, 0]) epochs.push((await ask("ListOffsets", 9, { timestamp })).leaderEpoch)
    expect(epochs).toEqual([1, -1, -1, -1, -1])
  })

  it("in a shared store lets consumers go on where they were", async () => {
    await lose("bucket")
    await takeOver()
    expect([await batchEpoch(), await endOf(0), await endOf(1), await endOf(2)]).toEqual([-1, 2, 2, -1])
  })

  it("on a removed node's disk sends consumers to the start of the new log", async () => {
    await lose("disk")
    await world.submit({ _tag: "UnregisterNode", nodeId: 2 })
    await takeOver()
    expect([await batchEpoch(), await endOf(0), await endOf(1)]).toEqual([1, 0, 2])
    for (const timestamp of [-2, -3, -4, 0]) expect((await ask("ListOffsets", 9, { timestamp })).leaderEpoch).toBe(1)
  })

  it("has nobody whom ElectLeaders could elect", async () => {
    await lose("disk")
    for (const [electionType, errorCode] of [
      ErrorCode.preferredLeaderNotAvailable,
      ErrorCode.eligibleLeadersNotAvailable
    ].entries()) {
      const { replicaElectionResults } = await client.call("ElectLeaders", 2, { electionType, topicPartitions: null })
      expect(replicaElectionResults).toMatchObject([{ topic: "t", partitionResult: [{ partitionId: 0, errorCode }] }])
    }
  })
})
