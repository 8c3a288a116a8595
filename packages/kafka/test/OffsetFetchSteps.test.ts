/**
 * The offsets of very many topics are read in steps, so topics and offsets can change during one request.
 */
import { expect, it, onTestFinished, vi } from "vitest"
import { GroupOffsets } from "../src/groups/core/GroupOffsets.js"
import { TenantTopics } from "../src/topics/TenantTopics.js"
import { KafkaWorld } from "./support/KafkaWorld.js"

const topics = Array.from({ length: 8000 }, (_, at) => ({ name: `t${at}`, partitionIndexes: [0] }))
const last = "t7999"

/** Returns the offset of the last topic. `onRead` is called before each topic is read. */
const fetchLast = async (onRead: (topic: string, offsets: GroupOffsets) => void) => {
  // Unless it is paced, the memory network resumes a connection in the turn in which it has yielded.
  const world = await KafkaWorld.make({ network: { isPaced: true } })
  onTestFinished(async () => {
    vi.restoreAllMocks()
    await world.close()
  })
  await world.createTopic(last, { partitions: 1 })
  const client = world.connect()
  const partitions = [{ partitionIndex: 0, committedOffset: 7, committedMetadata: "" }]
  await client.call("OffsetCommit", 8, { groupId: "g", topics: [{ name: last, partitions }] })
  const { get } = GroupOffsets.prototype
  vi.spyOn(GroupOffsets.prototype, "get").mockImplementation(function (this: GroupOffsets, topic, partition) {
    onRead(topic, this)
    return get.call(this, topic, partition)
  })
  const answer = await client.call("OffsetFetch", 7, { groupId: "g", topics, requireStable: true })
  return answer.topics[7999].partitions[0].committedOffset
}

it("lets the event loop turn between the topics", async () => {
  let hasTurned = false
  let hadTurnedAtLast = false
  const offset = await fetchLast((topic) => {
    if (topic === "t0") setImmediate(() => (hasTurned = true))
    if (topic === last) hadTurnedAtLast = hasTurned
  })
  expect([offset, hadTurnedAtLast]).toEqual([7, true])
})

it("does not answer with the offset of a topic that has replaced the one whose rights it checks", async () => {
  const { get } = TenantTopics.prototype
  const offset = await fetchLast((topic, offsets) => {
    if (topic !== "t0") return
    const [committed] = offsets.topics().get(last)?.values() ?? []
    const topicId = (committed.topicId ?? 0) + 1
    offsets.set(last, 0, { ...committed, offset: 99, topicId })
    vi.spyOn(TenantTopics.prototype, "get").mockImplementation(function (this: TenantTopics, name) {
      const found = get.call(this, name)
      return found && { ...found, topicId }
    })
  })
  expect(offset).toBe(-1)
})
