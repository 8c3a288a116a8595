/**
 * A share session with more partitions than may have calls to the coordinator at once.
 */
import { systemTime } from "@effectmq/runtime/clock/Time"
import { Leases } from "@effectmq/queues/core/Leases"
import { expect, it, onTestFinished, vi } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { CoordinatorLog } from "../src/groups/CoordinatorLog.js"
import { limits } from "../src/limits.js"
import { SharePartition } from "../src/shares/SharePartition.js"
import { callTimeoutMs } from "../src/groups/shareStore.js"
import { batchOf, type Fields, KafkaWorld, until } from "./support/KafkaWorld.js"
import { ShareMember } from "./support/ShareMember.js"

const count = 4 * limits.shareCallsMax
const indexes = Array.from({ length: count }, (_, at) => at)
const lockMs = 30_000
const accept = [{ firstOffset: 0, lastOffset: 0, acknowledgeTypes: [1] }]

/** Each partition has one record. */
const start = async () => {
  const world = await KafkaWorld.make()
  onTestFinished(async () => {
    vi.restoreAllMocks()
    await world.close()
  })
  await world.createTopic("t", { partitions: count })
  const admin = world.connect()
  const configs = [{ name: "share.auto.offset.reset", value: "earliest" }]
  await admin.call("IncrementalAlterConfigs", 1, { resources: [{ resourceType: 32, resourceName: "g", configs }] })
  const partitionData = indexes.map((index) => ({ index, records: [batchOf(["record"])] }))
  await admin.call("Produce", 9, { acks: -1, timeoutMs: 30_000, topicData: [{ name: "t", partitionData }] })
  const { topicId } = (await admin.call("Metadata", 12, { topics: [{ name: "t" }] })).topics[0]
  const client = world.connect()
  const member = new ShareMember(client, { groupId: "g", memberId: "m" }, { topicId, partitionIndex: 0 })
  await member.heartbeat(0, ["t"])
  const request = async (api: string, more: Fields, acknowledgementBatches: Fields = []): Promise<ReadonlyArray<Fields>> => {
    const topics = [{ topicId, partitions: indexes.map((partitionIndex) => ({ partitionIndex, acknowledgementBatches })) }]
    return (await member.request(api, [], { topics, ...more })).responses[0].partitions
  }
  /** The delivery count of each record. */
  const fetch = async (maxWaitMs = 60_000) =>
    (await request("ShareFetch", { maxRecords: count, maxWaitMs })).flatMap(({ acquiredRecords }) =>
      acquiredRecords.map(({ deliveryCount }: Fields) => deliveryCount)
    )
  const acceptAll = async () => (await request("ShareAcknowledge", {}, accept)).map(({ errorCode }) => errorCode)
  return { acceptAll, admin, client, fetch, member }
}

/** Holds back the results of the coordinator's writes. */
const holdWrites = () => {
  const { write } = CoordinatorLog.prototype
  const held: Array<() => void> = []
  const spy = vi.spyOn(CoordinatorLog.prototype, "write").mockImplementation(function (this: CoordinatorLog, records, done) {
    write.call(this, records, (error) => held.push(() => done(error)))
  })
  const pass = () => {
    for (const done of held.splice(0)) done()
  }
  /** Lets writes end until the promise is settled. Returns the most that were under way together. */
  const passUntil = async (promise: Promise<unknown>) => {
    let [most, isSettled] = [0, false]
    void promise.finally(() => (isSettled = true))
    await until(() => {
      most = Math.max(most, held.length)
      pass()
      return isSettled
    })
    return most
  }
  return { held, passUntil, spy }
}

/** Makes leaving a partition take the time of a whole step. */
const slowDownLeaving = () => {
  const now = performance.now.bind(performance)
  let aheadMs = 0
  const { leave } = SharePartition.prototype
  vi.spyOn(performance, "now").mockImplementation(() => now() + aheadMs)
  return vi.spyOn(SharePartition.prototype, "leave").mockImplementation(function (this: SharePartition, ...args) {
    aheadMs += 10
    leave.apply(this, args)
  })
}

it.each([
  { bytesPerPartition: 3072, errorCode: ErrorCode.none },
  { bytesPerPartition: 2048, errorCode: ErrorCode.shareSessionLimitReached }
])("a partition counts 2 KiB in the memory budget: just below $bytesPerPartition bytes for each", async (expected) => {
  const world = await KafkaWorld.make({ limits: { memoryBytesMax: count * expected.bytesPerPartition - 1 } })
  onTestFinished(() => world.close())
  const place = { topicId: "0".repeat(32), partitionIndex: 0 }
  const member = new ShareMember(world.connect(), { groupId: "g", memberId: "m" }, place)
  const partitions = indexes.map((partitionIndex) => ({ partitionIndex, acknowledgementBatches: [] }))
  const { errorCode } = await member.request("ShareFetch", [], { maxRecords: 0, topics: [{ ...place, partitions }] })
  expect(errorCode).toBe(expected.errorCode)
})

it("the starts of many partitions are stored together, and no record is acquired before", async () => {
  const { fetch } = await start()
  const acquire = vi.spyOn(SharePartition.prototype, "acquire")
  const writes = holdWrites()
  const fetched = fetch()
  await until(() => writes.held.length > 0)
  expect(acquire).not.toHaveBeenCalled()
  expect(await writes.passUntil(fetched)).toBeGreaterThan(1)
  expect(await fetched).toEqual(indexes.map(() => 1))
})

it("a fetch that has records and whose time is over leaves the other loads to the next", async () => {
  const { fetch } = await start()
  for (let left = count; left > 0; left -= limits.shareCallsMax) expect(await fetch(0)).toHaveLength(limits.shareCallsMax)
})

it("only a limited number of acknowledgements is being stored at once", async () => {
  const { acceptAll, admin, fetch } = await start()
  await fetch()
  const acknowledge = vi.spyOn(SharePartition.prototype, "acknowledge")
  const writes = holdWrites()
  const accepted = acceptAll()
  await until(() => acknowledge.mock.calls.length === count && writes.held.length >= limits.shareCallsMax)
  expect(writes.spy).toHaveBeenCalledTimes(limits.shareCallsMax)
  await writes.passUntil(accepted)
  expect(await accepted).toEqual(indexes.map(() => ErrorCode.none))
  const { groups } = await admin.call("DescribeShareGroupOffsets", 1, { groups: [{ groupId: "g", topics: null }] })
  expect(groups[0].topics[0].partitions.map(({ startOffset }: Fields) => startOffset)).toEqual(indexes.map(() => 1))
})

it("a session is closed in steps, and the answer follows the last release", async () => {
  const { acceptAll, fetch, member } = await start()
  await fetch()
  const leave = slowDownLeaving()
  const closed = member.closeSession()
  expect(await until(() => leave.mock.calls.length || undefined)).toBeLessThan(count)
  await closed
  expect(leave).toHaveBeenCalledTimes(count)
  expect(await fetch()).toEqual(indexes.map(() => 2))
  expect(await acceptAll()).toEqual(indexes.map(() => ErrorCode.none))
})

it("a lost connection releases its records in steps", async () => {
  const { client, fetch } = await start()
  await fetch()
  const leave = slowDownLeaving()
  client.socket.end()
  expect(await until(() => leave.mock.calls.length || undefined)).toBeLessThan(count)
  await until(() => leave.mock.calls.length === count)
})

it("locks that run out together expire in steps", async () => {
  const { fetch } = await start()
  const { after } = systemTime
  const lockTimers: Array<() => void> = []
  vi.spyOn(systemTime, "after").mockImplementation((delayMs, task) => {
    if (delayMs <= callTimeoutMs || delayMs > lockMs) return after(delayMs, task)
    lockTimers.push(task)
    return () => {}
  })
  await fetch()
  expect(lockTimers).toHaveLength(count)
  const now = performance.now.bind(performance)
  vi.spyOn(performance, "now").mockImplementation(() => now() + lockMs)
  const expire = vi.spyOn(Leases.prototype, "expire")
  for (const fire of lockTimers) fire()
  expect(expire.mock.calls.length).toBeLessThan(count)
  await until(() => expire.mock.calls.length === count)
  expect(await fetch()).toEqual(indexes.map(() => 2))
})
