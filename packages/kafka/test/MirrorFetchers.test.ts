/**
 * A mirror asks for the source's metadata early only if a partition is likely to get a leader soon.
 */
import { expect, it, onTestFinished, vi } from "vitest"
import { Fetchers } from "../src/mirror/Fetchers.js"
import type { MirrorContext } from "../src/mirror/MirrorContext.js"
import { PartitionCopy } from "../src/mirror/PartitionCopy.js"
import type { SourceTopic } from "../src/mirror/source/SourceCluster.js"

const assign = async (remote: ReadonlyArray<SourceTopic>) => {
  const topic = { name: "orders", topicId: 1 }
  const copied = new Map([[topic.name, { topic, state: { sourceClusterId: "old", sourceTopicId: "id" } }]])
  const fetchers = new Fetchers({ copiedTopics: () => copied } as unknown as MirrorContext)
  const copy = { partition: { topic, index: 0 }, openedAtMs: 0, distrust: () => {} } as unknown as PartitionCopy
  fetchers.copiesByKey.set("1/0", copy)
  const topicsByName = new Map(remote.map((one) => [one.name, one]))
  await fetchers.assign({ requestedAtMs: 1, clusterId: "old", brokers: [], topicsByName })
  return { problem: copy.problem, needsMetadata: fetchers.needsMetadata }
}

it("refreshes the metadata early while a partition has no leader", async () => {
  const leaderless = { name: "orders", topicId: "id", partitions: [{ leader: undefined, leaderEpoch: 1 }] }
  expect(await assign([leaderless])).toEqual({ problem: "it has no leader in the source", needsMetadata: true })
})

it("keeps to the periodic refresh if the source has deleted the topic", async () => {
  expect(await assign([])).toEqual({ problem: expect.stringContaining("does not have the topic"), needsMetadata: false })
})

it("does not count a partition as verified before it is open, or if the source's metadata lack its topic", () => {
  const copied = new Map([["orders", { topic: { name: "orders", topicId: 1, partitions: 1 } }]])
  const image = () => ({ groupsById: new Map(), nodesById: new Map() })
  const fetchers = new Fetchers({ copiedTopics: () => copied, host: { metadata: { image } } } as unknown as MirrorContext)
  const areAllVerified = (...remote: ReadonlyArray<SourceTopic>) => {
    const topicsByName = new Map(remote.map((one) => [one.name, one]))
    return fetchers.areAllVerified({ requestedAtMs: 1, clusterId: "old", brokers: [], topicsByName }, [0])
  }
  const orders = { name: "orders", topicId: "id", partitions: [{ leader: undefined, leaderEpoch: 1 }] }
  expect(areAllVerified(orders)).toBe(false)
  fetchers.copiesByKey.set("1/0", { isVerified: true } as unknown as PartitionCopy)
  expect([areAllVerified(orders), areAllVerified()]).toEqual([true, false])
})

it("does not count a partition as verified once its connection has ended, even before the next fetch", () => {
  const connection = { isUsable: true }
  const copy: PartitionCopy = Object.assign(Object.create(PartitionCopy.prototype), { link: { connection, isVerified: true } })
  expect(copy.isVerified).toBe(true)
  connection.isUsable = false
  expect(copy.isVerified).toBe(false)
})

it("lets the event loop turn while it looks at many partitions", async () => {
  const topic = { name: "orders", topicId: 1, partitions: 200 }
  const copied = new Map([[topic.name, { topic, state: { sourceClusterId: "old", sourceTopicId: "id" } }]])
  const fetchers = new Fetchers({ copiedTopics: () => copied, isCopying: true } as unknown as MirrorContext)
  for (let index = 0; index < topic.partitions; index++) {
    const copy = { partition: { topic, index }, openedAtMs: 0, distrust: () => {} }
    fetchers.copiesByKey.set(`1/${index}`, copy as unknown as PartitionCopy)
  }
  let nowMs = performance.now()
  const clock = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  onTestFinished(() => clock.mockRestore())
  const source = { requestedAtMs: 1, clusterId: "old", brokers: [], topicsByName: new Map() }
  for (const look of [() => fetchers.openPartitions(), () => fetchers.assign(source)]) {
    const turned = vi.fn()
    setImmediate(turned)
    await look()
    expect(turned).toHaveBeenCalled()
  }
  expect([...fetchers.copiesByKey.values()].every(({ problem }) => problem !== undefined)).toBe(true)
})
