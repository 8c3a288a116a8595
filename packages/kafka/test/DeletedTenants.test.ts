/**
 * What Kafka's clients have left in a tenant goes with the tenant.
 */
import { systemTime } from "@effectmq/runtime/clock/Time"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import { afterEach, expect, it, vi } from "vitest"
import { encodeOffset, offsetKey } from "../src/groups/core/GroupRecords.js"
import { GroupCoordinator } from "../src/groups/GroupCoordinator.js"
import { defaultGroupLimits } from "../src/options/GroupCoordinatorLimits.js"
import { type Fields, KafkaWorld, type WorldOptions } from "./support/KafkaWorld.js"

let world: KafkaWorld
afterEach(() => world.close())

const tenant = "acme"
const create = () => world.submit({ _tag: "CreateTenant", tenant, quota: {} })
const join = { groupId: "g", memberId: "m", rebalanceTimeoutMs: 1000, topicPartitions: [], subscribedTopicNames: ["t"] }

const startWithGroup = async (options: WorldOptions = {}) => {
  world = await KafkaWorld.make({ kafka: { tenant, engine: "memory" }, ...options })
  await create()
  const client = world.connect()
  expect(await client.call("ConsumerGroupHeartbeat", 1, join)).toMatchObject({ errorCode: 0 })
  return client
}

const groupIds = async () => (await world.connect().call("ListGroups", 0)).groups.map(({ groupId }: Fields) => groupId)

const storedTopics = () =>
  world.run(
    Effect.flatMap(ShardEngines, (engines) => engines.engine("memory")).pipe(
      Effect.flatMap(({ list }) => list),
      Effect.map((ids) => ids.filter((id) => id.tenant === tenant).map(({ topic }) => topic))
    )
  )

it("the groups and transactions of a deleted tenant are removed, and its producer ids are not given again", async () => {
  const client = await startWithGroup({ isRegistered: true })
  const init = { transactionalId: "x", transactionTimeoutMs: 1000 }
  const first = await client.call("InitProducerId", 1, init)
  expect(first.errorCode).toBe(0)
  await world.submit({ _tag: "DeleteTenant", tenant })
  await vi.waitFor(async () => expect(await storedTopics()).toEqual(["__producers"]), { timeout: 20_000 })
  await create()
  expect(await groupIds()).toEqual([])
  const second = await world.connect().call("InitProducerId", 1, init)
  expect([second.producerEpoch, second.producerId > first.producerId]).toEqual([0, true])
})

it("a tenant that is created again at once has no groups, and can have new ones", async () => {
  await startWithGroup()
  await Promise.all([world.submit({ _tag: "DeleteTenant", tenant }), create()])
  expect(await groupIds()).toEqual([])
  await world.connect().call("ConsumerGroupHeartbeat", 1, { ...join, groupId: "new" })
  expect(await groupIds()).toEqual(["new"])
})

it("a tenant that is created again at once has only its own transactional ids", async () => {
  const init = (transactionalId: string) =>
    world.connect().call("InitProducerId", 1, { transactionalId, transactionTimeoutMs: 1000 })
  await startWithGroup({ isRegistered: true })
  await init("old")
  await Promise.all([world.submit({ _tag: "DeleteTenant", tenant }), create()])
  await init("new")
  const { transactionStates } = await world.connect().call("ListTransactions", 0, { stateFilters: [], producerIdFilters: [] })
  expect(transactionStates.map(({ transactionalId }: Fields) => transactionalId)).toEqual(["new"])
})

it.each([
  { topicId: 1, isKept: false },
  { topicId: 1_000_000, isKept: true }
])("a log from before the tenant is removed, unless it has an offset of a later topic: $topicId", async ({ isKept, topicId }) => {
  world = await KafkaWorld.make({ kafka: { tenant, engine: "memory" } })
  const engine = await world.run(Effect.flatMap(ShardEngines, (engines) => engines.engine("memory")))
  const shard = await world.run(
    engine.open({ tenant, topic: "__consumer_offsets", partition: 0 }, { durability: "fsync", cleanup: "compact" })
  )
  const builder = new RecordBatchBuilder()
  const committedMs = Date.now() - 1000
  builder.append(
    committedMs,
    offsetKey("old", "t", 0),
    encodeOffset({ offset: 1, leaderEpoch: -1, metadata: "", committedMs, topicId })
  )
  await new Promise((resolve) => shard.append(builder.finish(), resolve))
  await create()
  await groupIds()
  const now = await world.run(engine.open(shard.id, { durability: "fsync", cleanup: "compact" }))
  expect(now.endOffset() > 0).toBe(isKept)
})

it.each(["classic", "consumer"])(
  "a %s group with a member stays if the tenant was created by a clock that is ahead",
  async (type) => {
    world = await KafkaWorld.make({ kafka: { tenant, engine: "memory" } })
    const engine = await world.run(Effect.flatMap(ShardEngines, (engines) => engines.engine("memory")))
    const shard = await world.run(
      engine.open({ tenant, topic: "__consumer_offsets", partition: 0 }, { durability: "fsync", cleanup: "compact" })
    )
    await world.submit({ _tag: "CreateTenant", tenant, quota: {}, atMs: Date.now() + 3_600_000 })
    const limits = { ...defaultGroupLimits, initialRebalanceDelayMs: 0 }
    const former = await world.run(GroupCoordinator.open(shard, systemTime, limits))
    const member = { instanceId: undefined, clientId: "c", clientHost: "/h", sessionTimeoutMs: 45_000, rebalanceTimeoutMs: 1000 }
    if (type === "consumer") {
      const request = { ...member, type: "consumer", memberId: "m", epoch: 0, isFull: true, topicNames: ["t"] } as const
      await new Promise((resolve) => former.modernHeartbeat("g", { ...request, owned: new Set() }, resolve))
    } else {
      const protocols = [{ name: "leader", metadata: Buffer.alloc(0) }]
      const request = { ...member, memberId: "", newMemberId: "m", protocolType: "connect", protocols }
      await new Promise((resolve) => former.join("g", { ...request, takesMemberId: false, canSkipAssignment: false }, resolve))
      const sync = { memberId: "m", instanceId: undefined, generation: 1, protocolType: undefined, protocolName: undefined }
      await new Promise((resolve) => former.sync("g", { ...sync, assignments: new Map() }, resolve))
    }
    former.close()
    expect(await groupIds()).toEqual(["g"])
  }
)

it("no record of a tenant's groups and transactions is older than the tenant, whichever clock created it", async () => {
  world = await KafkaWorld.make({ kafka: { tenant, engine: "memory" }, isRegistered: true })
  const atMs = Date.now() + 3_600_000
  await world.submit({ _tag: "CreateTenant", tenant, quota: {}, atMs })
  const client = world.connect()
  await client.call("ConsumerGroupHeartbeat", 1, join)
  await client.call("InitProducerId", 1, { transactionalId: "x", transactionTimeoutMs: 1000 })
  const engine = await world.run(Effect.flatMap(ShardEngines, (engines) => engines.engine("memory")))
  for (const topic of ["__consumer_offsets", "__effectmq_transactions"]) {
    const shard = await world.run(engine.open({ tenant, topic, partition: 0 }, { durability: "fsync", cleanup: "compact" }))
    expect([await world.run(shard.offsetForTimestamp(atMs)), shard.endOffset() > 0], topic).toEqual([0, true])
  }
})
