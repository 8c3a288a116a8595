/**
 * A catalog describes the moment at which it was taken, although it is encoded in steps while the shards change.
 */
import { afterEach, expect, it, vi } from "vitest"
import { decodeCatalog, encodeCatalog, loadCatalog } from "../src/engines/file/checkpoints/Catalog.js"
import type { FileLog } from "../src/engines/file/FileLog.js"
import type { FileShard } from "../src/engines/file/FileShard.js"
import type { ShardsSnapshot } from "../src/engines/file/checkpoints/ShardsSnapshot.js"
import { withCatalog } from "../src/engines/file/checkpoints/withCatalog.js"
import { SimulatedDisk } from "../src/disk/SimulatedDisk.js"
import { append, idOf, plainOptions, run, seeded, startBare } from "./Support.js"

afterEach(() => void vi.restoreAllMocks())

const write = async (log: FileLog, shard: FileShard) => {
  await append(shard, [{ key: "k", value: "v" }])
  await log.flush(shard)
}

/** Each change gets a compacted shard with two sealed segments and a growing one, of one record each. */
const changes: Record<string, (log: FileLog, shard: FileShard) => unknown> = {
  "a flush": write,
  "a seal": (log, shard) => log.seal(shard.segments[2]),
  "a trim": (_, shard) => run(shard.trim(1)),
  "a drop": (_, shard) => shard.drop(0, 1),
  "a compaction": (log, shard) => log.compaction.run(shard, "all"),
  "a rewrite": (log, shard) => log.compaction.convert(shard, shard.segments[0], (batch) => Promise.resolve(batch)),
  "a removal": (log, shard) => log.remove(shard.id),
  "a new shard": (log) => write(log, log.open(idOf("new"), plainOptions)),
  "several changes": async (log, shard) => {
    await write(log, shard)
    await run(shard.trim(2))
    await log.remove(shard.id)
    await write(log, log.open(shard.id, plainOptions))
  }
}

const detailsOf = (shards: ShardsSnapshot) => ({
  stored: [1, 2].map((number) => shards.storedOffsetOf(number)),
  segments: Array.from(shards.segments(), ({ segment, ...sizes }) => ({ name: segment.name, ...sizes }))
})

it.each(Object.keys(changes))("a catalog does not show %s after its moment", async (name) => {
  const { close, fileLog: log } = await startBare(new SimulatedDisk(seeded(1)))
  const shard = log.open(idOf("a"), { durability: "fsync", cleanup: "compact" })
  for (let at = 0; at < 3; at++) {
    await write(log, shard)
    if (at < 2) await log.seal(shard.segments[at])
  }
  const encodeCurrent = () => withCatalog(log, async (catalog) => decodeCatalog(encodeCatalog(catalog)))
  const [before, segments] = [await encodeCurrent(), [...shard.segments]]
  const released = await withCatalog(log, async (catalog) => {
    const details = detailsOf(catalog.shards)
    await changes[name](log, shard)
    expect(await encodeCurrent()).not.toEqual(before)
    expect(decodeCatalog(encodeCatalog(catalog))).toEqual(before)
    expect(detailsOf(catalog.shards)).toEqual(details)
    expect(Array.from(catalog.shards.segments(), ({ segment }) => segments.indexOf(segment))).toEqual([0, 1, 2])
    return catalog.shards
  })
  await close()
  expect(log.snapshots.size).toBe(0)
  expect(() => [...released]).toThrow("after its release")
})

it("a checkpoint reads a bounded number of shards in each turn, and saves the shards that are removed meanwhile", async () => {
  const disk = new SimulatedDisk(seeded(1))
  const { close, fileLog: log } = await startBare(disk, { walFileBytes: 1 << 20, groupBytesMax: 1 << 16 })
  const shards = Array.from({ length: 3000 }, (_, at) => log.open(idOf("a", at), plainOptions))
  await write(log, shards[0])
  const readsByTurn = [0]
  const removals: Array<Promise<void>> = []
  const endTurn = () => {
    if (readsByTurn.push(0) === 2) removals.push(log.remove(shards[1].id), log.remove(shards[2999].id))
  }
  for (const shard of shards) {
    const get = () => {
      if (readsByTurn[readsByTurn.length - 1]++ === 0) setImmediate(endTurn)
      return 0
    }
    Object.defineProperty(shard, "start", { get })
  }
  // Every step uses up the time of its turn.
  let nowMs = 0
  vi.spyOn(performance, "now").mockImplementation(() => (nowMs += 100))
  await log.checkpoint()
  await Promise.all(removals)
  expect(Math.max(...readsByTurn)).toBeLessThan(1000)
  expect((await loadCatalog(disk, "/data"))?.shards.map(({ name }) => name)).toEqual(shards.map(({ name }) => name))
  await close()
})
