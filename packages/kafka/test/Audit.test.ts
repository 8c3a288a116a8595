/**
 * What Kafka's administration leaves in the audit trail beside the changes of the metadata.
 */
import type { TrailEntry } from "@effectmq/security/audit/AuditTrail"
import { expect, it, onTestFinished } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { type Fields, KafkaWorld, type TestClient, type WorldOptions } from "./support/KafkaWorld.js"
import { Transacting } from "./support/Transacting.js"

const start = async (options: WorldOptions = {}) => {
  const entries: Array<TrailEntry> = []
  const groups = { groupsMax: 9, membersPerGroupMax: 9, sessionTimeoutMsMin: 1, sessionTimeoutMsMax: 1e6, offsetRetentionMs: 1e9 }
  const kafka = { groups: { ...groups, initialRebalanceDelayMs: 0 } }
  const world = await KafkaWorld.make({ ...options, kafka, onAudit: (entry) => entries.push(entry) })
  onTestFinished(() => world.close())
  await world.createTopic("t")
  const audited = () => entries.splice(0).map(({ action, detail, target }) => [action, target, detail].join(" ").trim())
  return { world, client: world.connect(), audited, entries }
}

const commit = async (client: TestClient, committedOffset: number, member: Fields = {}) => {
  const topics = [{ name: "t", partitions: [{ partitionIndex: 0, committedOffset }] }]
  return (await client.call("OffsetCommit", 8, { groupId: "g", topics, ...member })).topics[0].partitions[0].errorCode
}

const join = async (client: TestClient, groupInstanceId: string) => {
  const joining = { sessionTimeoutMs: 60_000, protocolType: "other", protocols: [{ name: "range" }] }
  const { generationId, memberId } = await client.call("JoinGroup", 5, { groupId: "g", groupInstanceId, ...joining })
  const member = { groupId: "g", groupInstanceId, memberId, generationId, generationIdOrMemberEpoch: generationId }
  expect((await client.call("SyncGroup", 3, member)).errorCode).toBe(0)
  return member
}

it("has resets and deletions of offsets, but not all the progress of a consumer outside the group", async () => {
  const { audited, client, world } = await start()
  for (const offset of [5, 5, 9]) expect(await commit(client, offset)).toBe(0)
  expect(audited()).toEqual(["offsets-reset g t/0 from none to 5", "offsets-reset g t/0 from 5 to 9"])
  for (let offset = 10; offset <= 40; offset++) await commit(client, offset)
  expect(audited()).toHaveLength(8)
  await commit(client, 3)
  await commit(world.connect(), 50)
  await client.call("OffsetDelete", 0, { groupId: "g", topics: [{ name: "t", partitions: [{ partitionIndex: 0 }] }] })
  expect(audited()).toEqual(["offsets-reset g t/0 from 40 to 3", "offsets-reset g t/0 from 3 to 50", "offsets-delete g t/0"])
})

it("has a member's commit only if it goes back, no refused one, and members that are removed", async () => {
  const { audited, client } = await start()
  const member = await join(client, "one")
  expect([await commit(client, 5, member), await commit(client, 1), await commit(client, 2, member)]).toEqual([
    0,
    ErrorCode.unknownMemberId,
    0
  ])
  await client.call("LeaveGroup", 5, { groupId: "g", members: [member] })
  expect(audited()).toEqual(["offsets-reset g t/0 from 5 to 2"])
  await join(client, "two")
  await client.call("LeaveGroup", 5, { groupId: "g", members: [{ groupInstanceId: "two" }, { groupInstanceId: "unknown" }] })
  expect(audited()).toEqual(["members-remove g two"])
})

it("has only the first of a consumer's many steps back in detail, and the others as repeats", async () => {
  const { audited, client } = await start()
  const member = await join(client, "one")
  for (let offset = 30; offset >= 0; offset--) expect(await commit(client, offset, member)).toBe(0)
  const all = audited()
  expect(all[9]).toBe("offsets-reset g t/0 from 21 to 20")
  expect(all.slice(10)).toEqual(Array.from({ length: 20 }, () => "offsets-reset g"))
})

it("has a transaction that an operator aborts", async () => {
  const { audited, client, world } = await start()
  const producer = new Transacting(world.connect(), "a", 2)
  await producer.init()
  await producer.send("t", "open")
  await client.call("WriteTxnMarkers", 1, { markers: [{ ...producer.identity, topics: [{ name: "t", partitionIndexes: [0] }] }] })
  expect(audited()).toEqual([`transaction-abort t partition 0, producer ${producer.producerId}`])
})

it("has what is refused because it is for administrators", async () => {
  const { client, entries } = await start({ users: { ann: "secret" } })
  await client.call("SaslHandshake", 1, { mechanism: "PLAIN" })
  await client.call("SaslAuthenticate", 1, { authBytes: Buffer.from("\0ann\0secret") })
  await client.call("DeleteTopics", 5, { topicNames: ["t"] })
  await client.call("DescribeAcls", 2, {})
  await client.call("ElectLeaders", 2, { topicPartitions: null })
  await client.call("AlterPartitionReassignments", 0, {})
  await client.call("WriteTxnMarkers", 1, { markers: [{ topics: [{ name: "t", partitionIndexes: [0] }] }] })
  expect(entries).toMatchObject(
    ["DeleteTopics", "DescribeAcls", "ElectLeaders", "AlterPartitionReassignments", "WriteTxnMarkers"].map((action) => ({
      kind: "denied",
      by: "ann",
      action
    }))
  )
})
