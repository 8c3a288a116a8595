/**
 * The requests of one member with very many topics.
 */
import { expect, it, onTestFinished, vi } from "vitest"
import { Struct } from "../src/codec/Struct.js"
import { type Fields, KafkaWorld, until } from "./support/KafkaWorld.js"

const range = (length: number) => Array.from({ length }, (_, at) => at)
const join = { groupId: "g", memberId: "m", rebalanceTimeoutMs: 1000, topicPartitions: [] }
const ownedTopics = (count: number) => range(count).map(() => ({ topicId: "0".repeat(32), partitions: [0] }))

const start = async () => {
  const logged: Array<string> = []
  const world = await KafkaWorld.make({ onLog: (message) => logged.push(message) })
  onTestFinished(async () => {
    vi.restoreAllMocks()
    await world.close()
  })
  return { client: world.connect(), logged, world }
}

it("a member can name and own 100,000 topics", async () => {
  const { client } = await start()
  const subscribedTopicNames = range(100_000).map((at) => `t${at}`)
  const { memberEpoch } = await client.call("ConsumerGroupHeartbeat", 1, { ...join, subscribedTopicNames })
  const full = { ...join, memberEpoch, subscribedTopicNames, topicPartitions: ownedTopics(100_000) }
  expect(await client.call("ConsumerGroupHeartbeat", 1, full)).toMatchObject({ errorCode: 0 })
  const { groups } = await client.call("ConsumerGroupDescribe", 0, { groupIds: ["g"] })
  expect(groups[0].members[0].subscribedTopicNames.join()).toBe(subscribedTopicNames.sort().join())
})

it("a member that names more topics than its group may have partitions is told the setting", async () => {
  const { client } = await start()
  const subscribedTopicNames = range(200_001).map(String)
  const { errorMessage } = await client.call("ConsumerGroupHeartbeat", 1, { ...join, subscribedTopicNames })
  expect(errorMessage).toContain("kafka.groups.partitionsMax")
})

it("the answer and the log name the setting that limits the elements of a heartbeat", async () => {
  const { client, logged } = await start()
  const topicPartitions = [{ topicId: "0".repeat(32), partitions: range(600_000) }]
  const answer = await client.call("ConsumerGroupHeartbeat", 1, { groupId: "g", memberId: "m", memberEpoch: 1, topicPartitions })
  expect(answer).toMatchObject({ errorCode: 42, errorMessage: expect.stringContaining("kafka.groups.partitionsMax") })
  expect(await client.call("ConsumerGroupHeartbeat", 1, { ...join, subscribedTopicNames: ["t"] })).toMatchObject({ errorCode: 0 })
  expect(await until(() => logged.find((message) => /protocol error|Heartbeat/.test(message)))).toContain("partitionsMax")
})

it("a long heartbeat is not decoded at once", async () => {
  const { client } = await start()
  await client.call("Metadata", 9, { topics: [] })
  const readAtOnce = vi.spyOn(Struct.prototype, "read")
  const long = client.call("ConsumerGroupHeartbeat", 1, { ...join, memberEpoch: 1, topicPartitions: ownedTopics(20_000) })
  expect(await long).toMatchObject({ errorCode: 69 })
  expect(readAtOnce.mock.calls.length).toBeLessThan(100)
  expect(await client.call("ConsumerGroupHeartbeat", 1, { ...join, subscribedTopicNames: ["t"] })).toMatchObject({ errorCode: 0 })
})

it("each topic of the tenant allows one more element in a request for offsets", async () => {
  const { client, world } = await start()
  for (const at of range(10)) await world.createTopic(`t${at}`, { partitions: 1 })
  const request = (elements: number) => ({ groupId: "g", topics: [{ name: "t0", partitionIndexes: range(elements - 1) }] })
  expect(await client.call("OffsetFetch", 5, request(120_010))).toMatchObject({ errorCode: 0 })
  client.send("OffsetFetch", 5, request(120_020))
  await until(() => client.socket.closed())
})

it("offsets of many topics are committed and fetched in the order of the request", async () => {
  const { client, world } = await start()
  for (const name of ["t0", "t4999"]) await world.createTopic(name, { partitions: 1 })
  const topics = range(5000).map((at) => ({
    name: `t${at}`,
    partitions: [{ partitionIndex: 0, committedOffset: at, committedMetadata: "" }],
    partitionIndexes: [0]
  }))
  const fieldOf = (answer: Fields, name: string) => answer.topics.map(({ partitions }: Fields) => partitions[0][name])
  const exists = (at: number) => at === 0 || at === 4999
  const committed = await client.call("OffsetCommit", 8, { groupId: "g", topics })
  expect(fieldOf(committed, "errorCode")).toEqual(range(5000).map((at) => (exists(at) ? 0 : 3)))
  const fetched = await client.call("OffsetFetch", 1, { groupId: "g", topics })
  expect(fieldOf(fetched, "committedOffset")).toEqual(range(5000).map((at) => (exists(at) ? at : -1)))
})

it("the description of a large assignment is complete", async () => {
  const { client, world } = await start()
  const subscribedTopicNames = range(6).map((at) => `t${at}`)
  for (const name of subscribedTopicNames) await world.createTopic(name, { partitions: 1000 })
  let answer = await client.call("ConsumerGroupHeartbeat", 1, { ...join, subscribedTopicNames })
  while ((answer.assignment?.topicPartitions.length ?? 0) === 0)
    answer = await client.call("ConsumerGroupHeartbeat", 1, { groupId: "g", memberId: "m", memberEpoch: answer.memberEpoch })
  const [{ assignment, targetAssignment }] = (await client.call("ConsumerGroupDescribe", 0, { groupIds: ["g"] })).groups[0]
    .members
  const expected = subscribedTopicNames.map((topicName) => ({ topicName, partitions: range(1000) }))
  expect([assignment.topicPartitions, targetAssignment.topicPartitions]).toMatchObject([expected, expected])
  expect(assignment.topicPartitions).toMatchObject(answer.assignment.topicPartitions)
})

it("a share session is opened with 100,000 partitions in steps", async () => {
  const { client } = await start()
  const partitions = range(1000).map((partitionIndex) => ({ partitionIndex, acknowledgementBatches: [] }))
  const topics = range(100).map((at) => ({ topicId: String(at).padStart(32, "0"), partitions }))
  const request = { groupId: "g", memberId: "m", shareSessionEpoch: 0, maxRecords: 0, topics }
  const answer = client.call("ShareFetch", 1, request)
  const next = client.call("ShareAcknowledge", 1, { ...request, shareSessionEpoch: 1, topics: [] })
  const { errorCode, responses } = await answer
  const listed = (all: ReadonlyArray<Fields>) =>
    all.map((one) => `${one.topicId} ${one.partitions.map(({ partitionIndex }: Fields) => partitionIndex)}`)
  expect([errorCode, listed(responses), (await next).errorCode]).toEqual([0, listed(topics), 0])
})
