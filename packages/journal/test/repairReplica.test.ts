/**
 * Replicas on simulated disks repair each other's segments, without an owner and without a quorum.
 */
import type { NodeLink, NodeLinkAcceptor, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { encodeEntry, type Operation } from "@effectmq/schemas/journal/JournalEntry"
import { Disk } from "@effectmq/storage/disk/Disk"
import * as FileEngine from "@effectmq/storage/FileEngine"
import type { Shard } from "@effectmq/storage/Shard"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { batchOf, readAll, run, start } from "@effectmq/testing/engines/EngineHarness"
import * as Layer from "effect/Layer"
import { expect, it, onTestFinished, vi } from "vitest"
import { acceptRepair } from "../src/repair/acceptRepair.js"
import { Replica } from "../src/replica/Replica.js"
import { repairReplica } from "../src/repair/repairReplica.js"

const key = "file/default/orders/0"
const values = Array.from({ length: 20 }, (_, index) => `record ${index} `.padEnd(100, "."))

const open = async (disk: SimulatedDisk, warn: (message: string) => void = expect.fail) => {
  const options = { directory: "/data", walFileBytes: 64 * 1024, scrubIntervalMs: 1, scrubBytesPerSecond: 2 ** 30 }
  const { close, engine } = await start(Layer.provide(FileEngine.layerDisk(options), Layer.succeed(Disk, disk)))
  const replica = new Replica({ engines: [engine], logEngine: engine, volatileEngines: [], run, warn })
  const stop = () => replica.close().then(close)
  onTestFinished(stop)
  await replica.loaded()
  return { disk, engine, replica, stop, shard: () => replica.shards.held.get(key)?.shard as Shard }
}
type Node = Awaited<ReturnType<typeof open>>

/** A replica that has all values in a segment. */
const filled = async (lineage = 1) => {
  const node = await open(new SimulatedDisk(() => 0.5))
  const { engine, replica } = node
  await replica.found(lineage)
  await replica.admit({ epoch: lineage, progressed: () => {}, evicted: () => {} })
  const appends = values.map((value, offset): Operation => {
    const payload = batchOf([{ key: "k", value }])
    payload.writeBigInt64BE(BigInt(offset))
    return { kind: "append", key, payload }
  })
  replica.append(encodeEntry(1, lineage, [{ kind: "open", key, payload: Buffer.from('{"cleanup":"delete"}') }, ...appends]))
  replica.commit(1, 0)
  await vi.waitUntil(() => replica.applied === 1, 30_000)
  await run(engine.clean)
  return node
}

/** Flips a bit of the text in a segment of the shard with that number: 1 is the journal's log, 2 its state, and 3 the topic. */
const damage = async ({ disk, engine }: Node, shardNumber: number, text: string) => {
  const before = engine.damage?.().length ?? 0
  const path = disk.paths().findLast((one) => one.startsWith(`/data/segments/${shardNumber}-`) && one.endsWith(".log")) as string
  disk.flipBit(path, 8 * disk.content(path).indexOf(text))
  await vi.waitUntil(() => engine.damage?.().length === before + 1, 20_000)
}

const repair = (node: Node, others: ReadonlyArray<Node>) => {
  const connect = async (nodeId: number, acceptor: NodeLinkAcceptor) => {
    const handlers: Array<NodeLinkHandler> = []
    const linkTo = (side: number): NodeLink => ({
      peerNodeId: nodeId,
      peerAddress: "",
      saturated: false,
      send: (frame) => void setImmediate(() => handlers[side]?.onFrame(frame)),
      close: (reason) => void setImmediate(() => handlers.map((handler) => handler.onClose(reason)))
    })
    handlers.push(
      acceptor(linkTo(1)),
      acceptRepair(() => others[nodeId]?.replica, linkTo(0))
    )
  }
  return repairReplica({ groupId: 1, replica: node.replica, others: [...others.keys()], connect })
}

const valuesOf = async (node: Node) => (await readAll(node.shard())).map(({ value }) => value)

it("recovers a shard that is damaged on every replica, each in another place", async () => {
  const [one, other] = await Promise.all([filled(), filled()])
  await Promise.all([damage(one, 3, "record 5 "), damage(other, 3, "record 12 ")])
  expect([await repair(one, [other]), await repair(other, [one])]).toEqual([[], []])
  expect([await valuesOf(one), await valuesOf(other)]).toEqual([values, values])
  expect(one.replica.isWhole).toBe(true)
})

it("keeps the damaged segment while no replica of the same shard has those records", async () => {
  const [one, sameDamage, otherLineage] = await Promise.all([filled(), filled(), filled(2)])
  await Promise.all([damage(one, 3, "record 5 "), damage(sameDamage, 3, "record 5 ")])
  expect(await repair(one, [])).toEqual([expect.stringContaining("no other replica can be reached")])
  expect(await repair(one, [sameDamage, otherLineage])).toEqual([
    expect.stringContaining("no replica has a sound copy of offset 5")
  ])
  expect((await readAll(one.shard(), { fromOffset: 6 })).length).toBe(14)
})

it("does not ask for records that have expired on the other replicas", async () => {
  const [one, other] = await Promise.all([filled(), filled()])
  await run(other.shard().trim(10))
  await damage(one, 3, "record 5 ")
  expect(await repair(one, [other])).toEqual([])
  expect(await valuesOf(one)).toEqual(values.slice(10))
})

it("writes the journal's own shards again from memory", async () => {
  const one = await filled()
  await damage(one, 1, "record 5 ")
  await damage(one, 2, "born")
  expect(await repair(one, [])).toEqual([])
  expect(one.engine.damage?.()).toEqual([])
  await one.stop()
  const restarted = await open(one.disk)
  expect(restarted.replica.position).toMatchObject({ isWhole: true, end: { epoch: 1, index: 1 } })
  expect(await valuesOf(restarted)).toEqual(values)
})

/** Restarts a replica whose journal is damaged, and has the only copy of the value "last". `restore` puts the sound file back. */
const withDamagedJournal = async (shardNumber: number, text: string) => {
  const before = await filled()
  const payload = batchOf([{ key: "k", value: "last" }])
  payload.writeBigInt64BE(BigInt(values.length))
  before.replica.append(encodeEntry(2, 1, [{ kind: "append", key, payload }]))
  await vi.waitUntil(() => before.replica.synced === 2, 30_000)
  await run(before.engine.clean)
  await before.stop()
  const { disk } = before
  const path = disk.paths().findLast((one) => one.startsWith(`/data/segments/${shardNumber}-`) && one.endsWith(".log")) as string
  const bit = 8 * disk.content(path).indexOf(text)
  disk.flipBit(path, bit)
  return { ...(await open(disk, () => {})), path, restore: () => disk.flipBit(path, bit) }
}

it.each([
  { part: "log", shardNumber: 1, text: "last" },
  { part: "state", shardNumber: 2, text: "born" }
])("keeps the journal of the only replica if its $part is damaged", async ({ shardNumber, text }) => {
  const one = await withDamagedJournal(shardNumber, text)
  expect(one.replica.position).toMatchObject({ isWhole: false, end: undefined })
  await expect(one.replica.dissolve()).rejects.toThrow(one.path)
  expect(await repair(one, [])).toEqual([expect.stringContaining("cannot be repaired yet")])
  expect(one.engine.damage?.()).toHaveLength(1)
  await one.stop()

  one.restore()
  const restarted = await open(one.disk)
  await restarted.replica.dissolve()
  await restarted.replica.found(2)
  expect(await valuesOf(restarted)).toEqual([...values, "last"])
})

it("gives up a damaged journal when the operator asks for that, and keeps the shards", async () => {
  const one = await withDamagedJournal(2, "born")
  one.disk.close(one.disk.open("/data/discard-journal-7", "write"))
  await expect(one.replica.dissolve()).rejects.toThrow("shards/discard-journal in")
  one.disk.close(one.disk.open("/data/discard-journal", "write"))
  await one.replica.dissolve()
  await one.replica.found(2)
  expect([await valuesOf(one), one.engine.damage?.()]).toEqual([values, []])
  expect(one.disk.paths()).not.toContain("/data/discard-journal")
})

it("replaces a damaged journal when an owner begins a copy", async () => {
  const { engine, replica } = await withDamagedJournal(2, "born")
  const writer = { epoch: 2, progressed: () => {}, evicted: () => {} }
  await replica.admit(writer)
  expect(engine.damage?.()).toHaveLength(1)
  await replica.beginCopy(writer, 1, [])
  expect([replica.position.lineage, engine.damage?.()]).toEqual([1, []])
})
