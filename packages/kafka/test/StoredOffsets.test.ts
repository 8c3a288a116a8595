/**
 * What a node makes of the offsets that it finds on its disk, and what it refuses to put there.
 */
import { Meters } from "@effectmq/metrics/Meters"
import { liveOf } from "@effectmq/schemas/config/Live"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { afterEach, beforeEach, expect, it } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { encodeOffset, offsetKey } from "../src/groups/core/GroupRecords.js"
import { defaultGroupLimits } from "../src/options/GroupCoordinatorLimits.js"
import * as Groups from "../src/groups/Groups.js"
import * as Topics from "../src/topics/Topics.js"
import { type Fields, KafkaWorld, type TestClient, until } from "./support/KafkaWorld.js"

let world: KafkaWorld
let client: TestClient

beforeEach(async () => {
  world = await KafkaWorld.make({ permissions: () => ({ publish: () => true, subscribe: (name) => name !== "$groups/denied" }) })
  await world.createTopic("t")
  client = world.connect()
})
afterEach(() => world.close())

/** As an earlier run of the node left it. */
const store = async (groupId: string, committedMs: number) => {
  const shard = await world.shard("__consumer_offsets")
  const builder = new RecordBatchBuilder()
  builder.append(committedMs, offsetKey(groupId, "t", 0), encodeOffset({ offset: 7, leaderEpoch: -1, metadata: "", committedMs }))
  await new Promise((resolve) => shard.append(builder.finish(), resolve))
}

const fetched = async (groupId: string) =>
  (await client.call("OffsetFetch", 1, { groupId, topics: [{ name: "t", partitionIndexes: [0] }] })).topics[0]?.partitions[0]

const commit = async (groupId: string, name: string) => {
  const topics = [{ name, partitions: [{ committedOffset: 1 }] }]
  return (await client.call("OffsetCommit", 8, { groupId, topics })).topics[0].partitions[0].errorCode
}

it("offsets of an earlier topic of the same name are dropped", async () => {
  const atMs = Date.now() + 60_000
  await store("old", atMs - 1)
  await world.submit({ _tag: "DeleteTopic", tenant: "default", name: "t" })
  await world.createTopic("t", { atMs })
  await store("new", atMs)
  expect([await fetched("old"), await fetched("new")]).toMatchObject([{ committedOffset: -1 }, { committedOffset: 7 }])
})

it("lag is reported after a start before any client comes, also of a topic made by a clock that is ahead", async () => {
  await world.createTopic("ahead", { atMs: Date.now() + 60_000 })
  await client.produce("ahead", ["a", "b", "c"])
  await commit("g", "ahead")
  let lags = (): ReadonlyArray<Fields> => []
  const meters: Fields = { gauges: (_name: string, _help: string, read: typeof lags) => (lags = read) }
  const restarted = Groups.layer(liveOf({ engine: "memory", groups: defaultGroupLimits })).pipe(
    Layer.provide([Topics.layer({ engine: "memory", nodeId: 1 }), Layer.succeed(Meters, meters)])
  )
  const first = Effect.promise(() => until(() => lags()[0]))
  expect(await world.run(Effect.provide(first, restarted))).toMatchObject({ labels: { group: "g" }, value: 2 })
})

it("names that are too long to be stored are refused", async () => {
  // Sent as the longest string there is, cut within a character, which is read as three bytes.
  const long = "é".repeat(20_000)
  expect(await commit(long, "t")).toBe(ErrorCode.invalidGroupId)
  const join = { groupId: "g", sessionTimeoutMs: 60_000, protocolType: "consumer", protocols: [{ name: "range" }] }
  expect((await client.call("JoinGroup", 9, { ...join, groupId: long })).errorCode).toBe(ErrorCode.invalidGroupId)
  // Its member id is longer still.
  const groupInstanceId = "x".repeat(32_767)
  expect((await client.call("JoinGroup", 5, { ...join, groupInstanceId })).errorCode).toBe(ErrorCode.invalidRequest)
})

it("a record that cannot be read keeps no client out", async () => {
  const shard = await world.shard("__consumer_offsets")
  const builder = new RecordBatchBuilder()
  builder.append(0, offsetKey("cut", "t", 0).subarray(0, 5), undefined)
  shard.append(builder.finish(), () => {})
  await store("g", Date.now())
  expect(await fetched("g")).toMatchObject({ committedOffset: 7 })
})

it("OffsetFetch 1 gives the error of a group with each partition, or clients would take it for having no offsets", async () => {
  expect(await fetched("denied")).toMatchObject({ errorCode: ErrorCode.groupAuthorizationFailed })
})
