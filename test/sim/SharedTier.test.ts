/** The replicas of a shard group share one copy in the tier. Real journals and engines, on simulated time. */
import { copyMarkerName, markAsCopy } from "@effectmq/storage/tier/writerMarks"
import { readAll, run } from "@effectmq/testing/engines/EngineHarness"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { TierCluster } from "./tier/TierCluster.js"
import type { TierSettings } from "./tier/TierNode.js"

const simulated = (name: string, settings: TierSettings, driver: (cluster: TierCluster) => Promise<void>) =>
  it(name, () => TierCluster.simulate(settings, driver))

const segments = /^shared\/segments\//

const localStartOf = (cluster: TierCluster, name: string) =>
  cluster.onShard(name, async (shard) => shard.localStartOffset?.() ?? 0)

const filled = async (cluster: TierCluster, count = 30) => {
  await cluster.write("a", count)
  await cluster.settle()
}

simulated("stores one copy, which every replica serves after it has freed its disk", {}, async (cluster) => {
  await filled(cluster)
  await cluster.expectOneCopy()
  for (const nodeId of [1, 2, 3]) await cluster.restart(nodeId)
  await cluster.expectRecordsOnAll()
  await cluster.place(3, 1, 2)
  await cluster.onShard("a", async (shard) => {
    expect([shard.startOffset(), shard.localStartOffset?.(), shard.tieredEndOffset?.()]).toEqual([0, 24, 30])
    const records = await readAll(shard)
    expect(await run(shard.offsetForTimestamp(records[12].timestampMs ?? 0))).toBe(12)
    expect(shard.tieredTimestampMsMax?.()).toBe(records[23].timestampMs)
    expect(await readAll(shard, { keyFilter: (key) => String(key) === records[7].key })).toContainEqual(records[7])
    expect(shard.sizeBytes()).toBeGreaterThan(30 * 200)
  })
})

simulated("lets a new replica adopt the objects, and deletes none when a replica leaves", {}, async (cluster) => {
  await filled(cluster)
  const keys = cluster.objects.keys(/./)
  cluster.requests.length = 0
  await cluster.place(4, 2, 3)
  await cluster.settle()
  expect(cluster.requests.map(({ verb }) => verb)).toEqual(["head"])
  expect([cluster.objects.keys(/./), await localStartOf(cluster, "a")]).toEqual([keys, 24])
  await filled(cluster, 12)
  await cluster.expectOneCopy()
})

simulated("keeps the objects while the group has one replica, and shares them again afterwards", {}, async (cluster) => {
  await filled(cluster, 18)
  await cluster.write("b", 18)
  await cluster.place(2)
  await filled(cluster, 12)
  await cluster.trim("a", 8)
  await cluster.remove("b")
  await cluster.write("b", 12)
  await cluster.place(2, 4, 1)
  await cluster.settle()
  await cluster.expectRecordsOnAll()
  await cluster.expectOneCopy()
})

simulated("applies trims, retention and removals to the tier, for all replicas", {}, async (cluster) => {
  for (const name of ["trimmed", "aged", "large", "removed"]) await cluster.write(name, 24)
  await cluster.settle()
  await cluster.trim("trimmed", 9)
  await cluster.configure("aged", { retentionMs: 1000 })
  await cluster.configure("large", { retentionBytes: 3000 })
  await cluster.remove("removed")
  await cluster.write("removed", 3)
  await cluster.settle()
  cluster.expectStart("aged", 24)
  cluster.expectStart("large", 12)
  await cluster.expectOneCopy()
  for (const nodeId of [1, 2, 3]) await cluster.restart(nodeId)
  await cluster.expectRecordsOnAll()
})

simulated("takes writes and applies retention during an outage of the store", {}, async (cluster) => {
  await filled(cluster, 18)
  await cluster.write("aged", 12)
  cluster.treat = () => "error"
  await filled(cluster, 18)
  await cluster.configure("aged", { retentionMs: 1000 })
  await cluster.settle()
  cluster.expectStart("aged", 12)
  expect(await cluster.onShard("aged", async (shard) => shard.startOffset())).toBe(12)
  expect([cluster.primary.host.engine.tierFault?.(), await localStartOf(cluster, "a")]).toEqual(["no whole answer came", 12])
  cluster.treat = () => undefined
  await cluster.settle()
  expect(cluster.primary.host.engine.tierFault?.()).toBeUndefined()
  await cluster.expectOneCopy()
})

simulated(
  "keeps a copy for each replica until all of them are upgraded and set, and then converts them",
  { isOld: true },
  async (cluster) => {
    await filled(cluster)
    const counts = () => ["node-1/", "node-2/", "node-3/", "shared/"].map((folder) => cluster.valuesIn(folder).length)
    expect(counts()).toEqual([30, 30, 30, 0])
    await cluster.restart(1, { isOld: false })
    await cluster.restart(2, { isOld: false, isEnabled: false })
    await filled(cluster, 6)
    await cluster.restart(3, { isOld: false })
    await cluster.expectRecordsOnAll()
    expect(counts()).toEqual([36, 36, 36, 0])
    await cluster.restart(2, { isEnabled: true })
    await filled(cluster, 18)
    await cluster.expectRecordsOnAll()
    await cluster.expectOneCopy()
    // A group that has begun does not go back.
    for (const nodeId of [1, 2, 3]) await cluster.restart(nodeId, { isEnabled: false })
    await filled(cluster, 12)
    await cluster.expectOneCopy()
  }
)

simulated("gives an old node all records, and no new topic the objects of one that it has removed", {}, async (cluster) => {
  await filled(cluster)
  await cluster.restart(4, { isOld: true })
  await cluster.place(4, 2, 3)
  await cluster.expectRecords()
  await cluster.remove("a")
  await filled(cluster)
  await cluster.expectRecordsOnAll()
  await cluster.place(2, 3, 1)
  await cluster.settle()
  // A node's own object is deleted only when its records leave the disk.
  await cluster.skipDay()
  await cluster.expectOneCopy()
})

simulated("keeps the records on a replica that does not find the objects in its store", {}, async (cluster) => {
  await filled(cluster)
  await cluster.restart(4, { folder: "elsewhere/" })
  await cluster.place(1, 2, 4)
  await cluster.settle()
  expect(cluster.node(4).host.engine.tierFault?.()).toContain("is not in this node's tier")
  await cluster.place(4, 1, 2)
  expect(await localStartOf(cluster, "a")).toBe(0)
  // As the primary it neither moves the objects to its store, nor forgets those that it cannot delete.
  await cluster.trim("a", 6)
  await filled(cluster, 6)
  expect(cluster.objects.keys(/^elsewhere/)).toEqual([])
  expect(cluster.node(4).host.engine.tierFault?.()).toContain("give all nodes the same store")
  await cluster.expectRecords()
  await cluster.place(1, 2, 3)
  await cluster.settle()
  await cluster.skipDay()
  await cluster.expectOneCopy()
})

simulated("does not put old objects in the place of new records if a shard ends before its objects", {}, async (cluster) => {
  await cluster.place(1)
  await filled(cluster, 18)
  await cluster.trim("a", 8)
  await cluster.settle()
  const objects = cluster.objects.keys(segments)
  // The shard loses its records behind the catalog's back, as in a replica whose copy broke off.
  await cluster.restart(1, { isOld: true })
  await cluster.remove("a")
  await cluster.write("a", 3)
  cluster.expectStart("a", 3)
  await cluster.restart(1, { isOld: false })
  await filled(cluster, 24)
  await cluster.expectRecords()
  expect(cluster.objects.keys(segments)).toEqual(expect.arrayContaining([...objects]))
})

simulated(
  "finds damage by the scrub, repairs it from the disk, and reports what it cannot repair",
  { scrubBytesPerSecond: 1e8, localMs: Number.MAX_SAFE_INTEGER },
  async (cluster) => {
    await filled(cluster)
    const { inner } = cluster.objects
    const [lost, flipped] = [cluster.objects.holding("<a:1>")[0], cluster.objects.holding("<a:30>")[0]]
    const saved = Effect.runSync(inner.get(lost)).bytes
    const damaged = Effect.runSync(inner.get(flipped)).bytes
    damaged[100] ^= 1
    Effect.runSync(Effect.andThen(inner.deleteMany([lost]), inner.put(flipped, damaged)))
    cluster.requests.length = 0
    await cluster.settle()
    expect(cluster.requests.length).toBe(0)
    await cluster.skipDay()
    const damage = () => cluster.primary.host.engine.sharedTier?.damage()
    expect(damage()).toMatch(/^offsets 0 to 5 of default\/a\/0 are damaged in the tier: there is no object [^,]*$/)
    expect(cluster.objects.holding("<a:30>")).toEqual([expect.not.stringContaining(flipped)])
    // The group neither moves because of it, nor is kept from getting a new replica.
    const { epoch } = cluster.group
    await expect(cluster.onShard("a", (shard) => readAll(shard), 1)).rejects.toMatchObject({ reason: "io" })
    await cluster.place(1, 2, 4)
    expect(cluster.group.epoch).toBe(epoch)
    Effect.runSync(inner.put(lost, saved))
    await cluster.settle()
    expect(damage()).toBeUndefined()
    await cluster.expectOneCopy()
  }
)

simulated("uploads an object again that is missing when the disk is about to be freed", {}, async (cluster) => {
  await filled(cluster, 6)
  Effect.runSync(cluster.objects.inner.deleteMany(cluster.objects.keys(segments)))
  await filled(cluster, 18)
  await cluster.expectRecordsOnAll()
  await cluster.expectOneCopy()
})

simulated(
  "encrypts the objects so that every node can read them, and rotates their key",
  { isEncrypted: true },
  async (cluster) => {
    await filled(cluster)
    await cluster.place(4, 2, 3)
    await cluster.expectRecords()
    await cluster.onShard("a", async (shard) => {
      const records = await readAll(shard)
      expect(await run(shard.offsetForTimestamp(records[12].timestampMs ?? 0))).toBe(12)
      expect(await readAll(shard, { keyFilter: (key) => String(key) === records[7].key })).toContainEqual(records[7])
    })
    const old = cluster.objects.keys(segments)
    expect([old.length, cluster.valuesIn("")]).toEqual([5, []])
    const { host, keyring } = cluster.primary
    const progress = { generation: 2, isRepeated: false, plan: () => {}, advance: async () => {} }
    await host.run(async () => {
      await run(keyring?.rotate(2) ?? Effect.void)
      for (const store of keyring?.stores() ?? []) await run(store.rewrite(progress))
    })
    const fresh = cluster.objects.keys(segments)
    expect([fresh.length, fresh.filter((key) => old.includes(key)), cluster.valuesIn("")]).toEqual([5, [], []])
    await cluster.expectRecordsOnAll()
  }
)

simulated("keeps the original's objects in a copied cluster, also on a node that joins it later", {}, async (cluster) => {
  await filled(cluster, 18)
  const inherited = cluster.objects.keys(segments)
  for (const nodeId of [1, 2, 3]) cluster.node(nodeId).kill()
  for (const nodeId of [1, 2, 3]) {
    const { disk } = cluster.node(nodeId)
    disk.unlink("/data/writers")
    await markAsCopy(disk, "/data")
  }
  await Promise.all([1, 2, 3].map((nodeId) => cluster.node(nodeId).start()))
  await cluster.place(4, 2, 3)
  await filled(cluster, 12)
  await cluster.remove("a")
  await cluster.settle()
  expect(cluster.objects.keys(segments)).toEqual(inherited)
  // A file that is missing at the start may have been lost with its folder.
  cluster.node(4).kill()
  cluster.node(4).disk.unlink(`/data/${copyMarkerName}`)
  await cluster.node(4).start()
  await cluster.place(4, 2, 3)
  await cluster.settle()
  expect(cluster.objects.keys(segments)).toEqual(inherited)
  for (const { disk } of cluster.nodes) disk.unlink(`/data/${copyMarkerName}`)
  await cluster.settle()
  expect(cluster.objects.keys(segments)).toEqual([])
})

simulated("refuses to rotate the stored keys in a copied cluster", { isEncrypted: true }, async (cluster) => {
  await filled(cluster, 6)
  const { disk } = cluster.primary
  await markAsCopy(disk, "/data")
  await cluster.settle()
  const rotate = (nodeId: number) => {
    const node = cluster.node(nodeId)
    return node.host.run(() => run(node.keyring?.rotate(2) ?? Effect.void))
  }
  cluster.requests.length = 0
  // The second node has no marker file, and knows of the copy from the catalog.
  for (const nodeId of [1, 2]) await expect(rotate(nodeId)).rejects.toThrow("this cluster is a copy")
  expect(cluster.requests.filter(({ verb }) => verb === "put")).toEqual([])
  disk.unlink(`/data/${copyMarkerName}`)
  await cluster.settle()
  await rotate(1)
  expect(cluster.primary.keyring?.current().generation).toBe(2)
})

it("makes the same requests with the setting off as without a shared tier", async () => {
  const requestsOf = (settings: TierSettings) =>
    TierCluster.simulate(settings, async (cluster) => {
      await filled(cluster, 18)
      await cluster.trim("a", 8)
      await cluster.remove("a")
      await cluster.settle()
      return cluster.requests.map(({ key, verb }) => `${verb} ${key.split("/")[0]}`).sort()
    })
  const before = await requestsOf({ isOld: true })
  expect(before).toContain("putLarge node-3")
  expect(await requestsOf({ isEnabled: false, scrubBytesPerSecond: 1e8 })).toEqual(before)
})

simulated("deletes nothing for a paused former primary whose retention was raised meanwhile", {}, async (cluster) => {
  await filled(cluster)
  await cluster.configure("a", { retentionMs: 8000 })
  const { process } = cluster.primary.host
  process.pause()
  cluster.metadata.cutOff.add(process)
  cluster.network.partition([process], [cluster.node(2).host.process, cluster.node(3).host.process])
  cluster.failOver()
  await cluster.configure("a", { retentionMs: undefined })
  await cluster.sleep(12_000)
  cluster.requests.length = 0
  process.resume()
  await cluster.settle()
  expect(cluster.requests.map(({ verb }) => verb).filter((verb) => verb !== "head")).toEqual([])
  cluster.metadata.cutOff.clear()
  cluster.network.heal()
  cluster.change({})
  await cluster.expectRecordsOnAll()
  await cluster.expectOneCopy()
})
