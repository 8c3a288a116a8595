/**
 * Consumer groups of KIP-848 through the server: patterns and rights.
 */
import { finishAtOnce } from "@effectmq/runtime/scheduler/inSteps"
import { afterEach, expect, it } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { decodeEvent, encodeEvent } from "../src/groups/core/eventRecords.js"
import { limits } from "../src/limits.js"
import { Holdings, noHoldings } from "../src/groups/core/Holdings.js"
import { type Fields, KafkaWorld } from "./support/KafkaWorld.js"

let world: KafkaWorld
afterEach(() => world.close())

const join = { groupId: "g", memberId: "m", rebalanceTimeoutMs: 1000, topicPartitions: [] }

it("a pattern follows new topics, and leaves out those that the member may not read", async () => {
  const lines: Array<string> = []
  const permissions = () => ({ publish: () => false, subscribe: (filter: string) => !filter.includes("secret") })
  world = await KafkaWorld.make({ permissions, onLog: (line) => lines.push(line) })
  for (const name of ["log-a", "log-secret", "other", "a-log-a"]) await world.createTopic(name)
  const client = world.connect()
  const beat = (fields: Fields) => client.call("ConsumerGroupHeartbeat", 1, { ...join, ...fields })
  const names = async () => {
    const { groups } = await client.call("ConsumerGroupDescribe", 1, { groupIds: ["g"] })
    return groups[0].members[0].assignment.topicPartitions.map(({ topicName }: Fields) => topicName)
  }
  const { memberEpoch } = await beat({ subscribedTopicRegex: "log-.*" })
  expect(await names()).toEqual(["log-a"])
  await world.createTopic("log-b")
  await beat({ memberEpoch, topicPartitions: null })
  expect(await names()).toEqual(["log-a", "log-b"])
  expect((await beat({ subscribedTopicNames: ["log-secret"] })).errorCode).toBe(ErrorCode.topicAuthorizationFailed)
  expect((await beat({ groupId: "secret", subscribedTopicNames: [] })).errorCode).toBe(ErrorCode.groupAuthorizationFailed)
  expect(lines).toContain("a heartbeat of a group member is refused")
})

it("a pattern that would backtrack is matched, and a malformed or huge one is refused", async () => {
  world = await KafkaWorld.make()
  await world.createTopic(`${"a".repeat(200)}b`)
  const client = world.connect()
  const beat = (subscribedTopicRegex: string) => client.call("ConsumerGroupHeartbeat", 1, { ...join, subscribedTopicRegex })
  expect(await beat("(a+)+")).toMatchObject({ errorCode: 0, assignment: { topicPartitions: [] } })
  for (const pattern of ["(", "(?=a)", "a".repeat(16_001), "[ab]{1000}".repeat(30)]) {
    expect((await beat(pattern)).errorCode).toBe(ErrorCode.invalidRegularExpression)
  }
})

it("a member that takes its group past the limit of partitions is refused, and the others stay", async () => {
  world = await KafkaWorld.make()
  const count = Math.ceil(limits.groupPartitionsMax / 1024)
  for (let at = 0; at < count; at++) await world.createTopic(`wide-${at}`, { partitions: 1024 })
  const client = world.connect()
  const beat = (fields: Fields) => client.call("ConsumerGroupHeartbeat", 1, { ...join, ...fields })
  const { memberEpoch } = await beat({ subscribedTopicNames: ["wide-0"] })
  expect(await beat({ memberId: "greedy", subscribedTopicRegex: "wide-.*" })).toMatchObject({
    errorCode: ErrorCode.groupMaxSizeReached,
    errorMessage: expect.stringContaining("200000 partitions")
  })
  expect(await beat({ memberEpoch, topicPartitions: null })).toMatchObject({ errorCode: 0 })
})

it("the stored assignment of a member is read again, however many partitions it has", () => {
  const target = Array.from({ length: 500_001 }, (_, at) => at)
  const assigned = Holdings.since(1, target)
  const value = { epoch: 1, previousEpoch: 1, assigned, revoking: noHoldings, target }
  const [key, encoded] = encodeEvent("g", { kind: "assignment", memberId: "m", value }, 0)
  expect(() => finishAtOnce(decodeEvent(key, encoded))).not.toThrow()
})

it("an assignment that 0.8.2 stored in the order of assigning is read with the epoch of each partition", () => {
  const unsorted = new Holdings([7, 3, 5], [1, 2, 3])
  const value = { epoch: 3, previousEpoch: 2, assigned: unsorted, revoking: noHoldings, target: [3, 5, 7] }
  const stored = finishAtOnce(decodeEvent(...encodeEvent("g", { kind: "assignment", memberId: "m", value }, 0)))
  expect(stored?.event.value).toEqual({ ...value, assigned: new Holdings([3, 5, 7], [2, 3, 1]) })
})
