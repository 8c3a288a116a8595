/**
 * Share groups through the server.
 */
import { Budget, memoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { afterEach, expect, it, onTestFinished } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { decodeShare, encodeShare } from "../src/groups/core/shareText.js"
import { KafkaServer } from "../src/KafkaServer.js"
import { type Fields, KafkaWorld, type TestClient, type WorldOptions } from "./support/KafkaWorld.js"
import { ShareMember } from "./support/ShareMember.js"
import { Transacting } from "./support/Transacting.js"

const budget = new Budget()

let world: KafkaWorld | undefined
let admin: TestClient
afterEach(() => world?.close())

const longPoll = { maxWaitMs: 60_000 }

const start = async (texts: Readonly<Record<string, string>> = {}, options: WorldOptions = {}) => {
  const running = await KafkaWorld.make({ ...options, budget })
  world = running
  await running.createTopic("t")
  admin = running.connect()
  const configs = Object.entries({ "share.auto.offset.reset": "earliest", ...texts }).map(([name, value]) => ({ name, value }))
  const altered = await admin.call("IncrementalAlterConfigs", 1, {
    resources: [{ resourceType: 32, resourceName: "g", configs }]
  })
  expect(altered.responses[0].errorMessage).toBeNull()
  const { topicId } = (await admin.call("Metadata", 12, { topics: [{ name: "t" }] })).topics[0]
  const members = ["a", "b"].map(
    (memberId) => new ShareMember(running.connect(), { groupId: "g", memberId }, { topicId, partitionIndex: 0 })
  )
  for (const member of members) await member.heartbeat(0, ["t"])
  return members as [ShareMember, ShareMember]
}

const produce = async (...sizes: ReadonlyArray<number>) => {
  for (const size of sizes) await admin.produce("t", Array.from({ length: size }, String))
}

const progress = async (): Promise<Fields> =>
  (await admin.call("DescribeShareGroupOffsets", 1, { groups: [{ groupId: "g", topics: null }] })).groups[0].topics[0]
    ?.partitions[0]

it("a record whose lock ends goes to a waiting member, and is given up at the delivery limit", async () => {
  const lines: Array<string> = []
  const texts = { "share.record.lock.duration.ms": "100", "share.delivery.count.limit": "2" }
  const [a, b] = await start(texts, { onLog: (line) => lines.push(line) })
  await produce(1)
  expect(await a.fetch()).toEqual(["0-0#1"])
  expect(await b.fetch(longPoll)).toEqual(["0-0#2"])
  await expect.poll(progress, { timeout: 20_000 }).toMatchObject({ startOffset: 1, lag: 0 })
  expect(lines).toContain("a share group gives up records at its delivery limit")
})

it.each(["fetched", "been reset"])("a group that has %s reads an added partition from its start", async (how) => {
  const [{ identity, place }] = await start({ "share.auto.offset.reset": "latest" })
  const grow = (count: number) => admin.call("CreatePartitions", 2, { topics: [{ name: "t", count, assignments: null }] })
  const fetch = (partitionIndex: number) => new ShareMember(admin, identity, { ...place, partitionIndex }).fetch()
  await grow(2)
  await admin.produce("t", ["old"], { partition: 1 })
  if (how === "fetched") await fetch(0)
  else {
    for (const memberId of "ab") await new ShareMember(admin, { ...identity, memberId }, place).heartbeat(-1)
    const topics = [{ topicName: "t", partitions: [{ partitionIndex: 0, startOffset: 0 }] }]
    expect(await admin.call("AlterShareGroupOffsets", 0, { groupId: "g", topics })).toMatchObject({ errorCode: 0 })
    await new ShareMember(admin, identity, place).heartbeat(0, ["t"])
  }
  await grow(3)
  await admin.produce("t", ["new"], { partition: 2 })
  expect([await fetch(1), await fetch(2)]).toEqual([[], ["0-0#1"]])
})

it("only its holder settles a record, and a closed connection gives its records back", async () => {
  const [a, b] = await start()
  await produce(3, 3)
  expect([await a.fetch({ maxRecords: 1 }), await b.fetch()]).toEqual([["0-2#1"], ["3-5#1"]])
  expect(await b.acknowledge(["accept", 2, 3])).toBe(ErrorCode.invalidRecordState)
  expect([await b.acknowledge(["accept", 3], ["reject", 4], ["renew", 5]), await a.acknowledge(["accept", 1])]).toEqual([0, 0])
  expect(await progress()).toMatchObject({ startOffset: 0, lag: 3 })
  const waiting = b.fetch(longPoll)
  ;(a.client as TestClient).socket.end()
  expect(await waiting).toEqual(["0-0#2", "2-2#2"])
})

const relieve = () =>
  budget.update({
    limitBytes: Number.POSITIVE_INFINITY,
    workingBytes: Number.POSITIVE_INFINITY,
    stage: memoryStage.normal
  })

it("a small memory budget limits the unsettled records, but leaves a few to each partition", async () => {
  onTestFinished(relieve)
  const [a, b] = await start({}, { limits: { memoryBytesMax: 2 ** 20 } })
  await produce(200)
  const fetchWithRoomFor = (member: ShareMember, count: number) => {
    budget.update({ limitBytes: 2 ** 28, workingBytes: 4 * 150 * count })
    return member.fetch()
  }
  expect([await fetchWithRoomFor(a, 100), await b.fetch()]).toEqual([["0-99#1"], []])
  await a.acknowledge(["accept", 0, 99])
  expect(await fetchWithRoomFor(b, 10)).toEqual(["100-115#1"])
})

it("a batch for which there is no memory is not leased, and the memory of a fetch is given back", async () => {
  const [a] = await start({}, { limits: { memoryBytesMax: 2 ** 20 } })
  onTestFinished(relieve)
  for (let count = 0; count < 8; count++) await admin.produce("t", ["v".repeat(300_000)])
  budget.update({ workingBytes: 400_000, stage: memoryStage.reclaiming })
  expect(await a.fetch({ maxWaitMs: 20 })).toEqual([])
  relieve()
  for (let offset = 0; offset < 8; offset++) expect(await a.fetch()).toEqual([`${offset}-${offset}#1`])
})

it("no more records are outstanding than the group allows", async () => {
  const [a, b] = await start({ "share.partition.max.record.locks": "100" })
  await produce(150)
  expect([await a.fetch(), await b.fetch()]).toEqual([["0-99#1"], []])
  const waiting = b.fetch(longPoll)
  await a.acknowledge(["accept", 50, 59])
  expect(await waiting).toEqual(["100-109#1"])
})

it.each([
  ["latest", "2-2#1"],
  ["by_duration:PT1H", "1-1#2,2-2#1"]
])("a new group begins at %s", async (reset, expected) => {
  const [a] = await start({ "share.auto.offset.reset": reset })
  await admin.produce("t", ["old"], { timestampMs: Date.now() - 7_200_000 })
  await produce(1)
  await a.fetch({ maxRecords: 1 })
  await a.closeSession()
  await produce(1)
  expect((await a.fetch()).join()).toBe(expected)
})

it.each([
  ["read_committed", [[], ["2-3#1"]]],
  ["read_uncommitted", [["0-0#1", "2-3#1"], []]]
])("%s decides on aborted and open transactions; markers are never given out", async (level, expected) => {
  const [a] = await start({ "share.isolation.level": level })
  const writer = new Transacting(admin, "writer")
  await writer.init()
  await writer.send("t", "aborted")
  await writer.end(false)
  await writer.settled()
  await writer.send("t", "open")
  await produce(1)
  const before = await a.fetch()
  await writer.end(true)
  await writer.settled()
  expect([before, await a.fetch()]).toEqual(expected)
})

it("a reset holds although a session that outlived its member has the old state", async () => {
  const [a, b] = await start()
  await produce(4)
  await a.fetch()
  await a.acknowledge(["accept", 0, 2])
  const alter = async () => {
    const topics = [{ topicName: "t", partitions: [{ partitionIndex: 0, startOffset: 1 }] }]
    return (await admin.call("AlterShareGroupOffsets", 0, { groupId: "g", topics })).errorCode
  }
  expect(await alter()).toBe(ErrorCode.nonEmptyGroup)
  for (const member of [a, b]) await member.heartbeat(-1)
  expect(await alter()).toBe(ErrorCode.none)
  expect(await b.fetch()).toEqual(["1-3#1"])
  expect(await a.acknowledge(["accept", 3])).toBe(ErrorCode.invalidRecordState)

  await world?.run(
    Effect.flatMap(KafkaServer, (server) =>
      Effect.flatMap(server.groups("default"), (groups) => groups.reset("g", "t", { to: "earliest" }))
    )
  )
  expect(await b.acknowledge(["accept", 1, 3])).toBe(ErrorCode.invalidRecordState)
  expect(await progress()).toMatchObject({ startOffset: 0, lag: 4 })
})

it("records that were deleted are passed over", async () => {
  const [a] = await start()
  await produce(2, 2)
  await a.fetch()
  await a.closeSession()
  await admin.call("DeleteRecords", 2, { topics: [{ name: "t", partitions: [{ partitionIndex: 0, offset: 3 }] }] })
  expect(await a.fetch()).toEqual(["3-3#2"])
})

it("a right that is taken away holds at the next request, and consumers cannot use the group's offsets", async () => {
  let denied = ""
  const [a] = await start({}, { permissions: () => ({ publish: () => true, subscribe: (name) => name !== denied }) })
  await produce(1)
  await a.fetch()
  denied = "t"
  expect(await a.acknowledge(["accept", 0])).toBe(ErrorCode.topicAuthorizationFailed)
  expect((await a.request("ShareFetch", [])).responses[0].partitions[0].errorCode).toBe(ErrorCode.topicAuthorizationFailed)
  denied = "$groups/g"
  expect(await a.acknowledge(["accept", 0])).toBe(ErrorCode.groupAuthorizationFailed)
  denied = ""
  const { topics } = await admin.call("OffsetCommit", 9, { groupId: "g", topics: [{ name: "t", partitions: [{}] }] })
  expect(topics[0].partitions[0].errorCode).toBe(ErrorCode.groupIdNotFound)
})

it("the stored form is frozen, and a state that is too long loses nothing", () => {
  const state = {
    end: 140,
    runs: [
      { from: 100, to: 102, deliveryCount: 0 },
      { from: 138, to: 139, deliveryCount: 3 }
    ]
  }
  expect(encodeShare("T", state)).toEqual({ offset: 100, metadata: "T 14 0.2.0 10.1.3" })
  expect(decodeShare(encodeShare("T", state))).toEqual(state)
  expect(decodeShare(encodeShare("T", state, 8))).toEqual({ end: 138, runs: state.runs.slice(0, 1) })
})

it("the offsets of a transaction do not become the state of a share group that has taken their group's id", async () => {
  const [a] = await start()
  await produce(3)
  const producer = new Transacting(admin, "late")
  await producer.init()
  expect(await producer.offset("taken", "t", 2)).toBe(ErrorCode.none)
  const member = new ShareMember(a.client, { groupId: "taken", memberId: "m" }, a.place)
  expect((await member.heartbeat(0, ["t"])).errorCode).toBe(ErrorCode.none)
  expect(await producer.end(true)).toBe(ErrorCode.none)
  await producer.settled()
  const { groups } = await admin.call("DescribeShareGroupOffsets", 1, { groups: [{ groupId: "taken", topics: null }] })
  expect(groups[0]).toMatchObject({ errorCode: ErrorCode.none, topics: [] })
})
