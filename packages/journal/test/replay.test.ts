/**
 * A replica applies the entries after its checkpoint again when it restarts.
 */
import { encodeEntry, type Operation } from "@effectmq/schemas/journal/JournalEntry"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { batchOf, run, start } from "@effectmq/testing/engines/EngineHarness"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { Replica } from "../src/replica/Replica.js"

const key = "memory/t/orders/0"
const id = { tenant: "t", topic: "orders", partition: 0 }
const reconfigure: Operation = { kind: "open", key, payload: Buffer.from('{"cleanup":"delete","retentionMs":60000}') }
const remove: Operation = { kind: "remove", key, payload: Buffer.from("null") }
const appendAt = (offset: number): Operation => {
  const payload = batchOf([{ key: "k", value: "v" }])
  payload.writeBigInt64BE(BigInt(offset))
  return { kind: "append", key, payload }
}
const writerOf = (epoch: number) => ({ epoch, progressed: () => {}, evicted: () => {} })

/** Applies the entries to a shard that has one record, and restarts the replica before its next checkpoint. */
const restartedAfter = async (entries: ReadonlyArray<ReadonlyArray<Operation>>, losesShard = false) => {
  // A checkpoint is due by the wall clock.
  vi.useFakeTimers({ toFake: ["Date"] })
  onTestFinished(() => void vi.useRealTimers())
  const { close, engine } = await start(MemoryEngine.layer())
  const open = () => new Replica({ engines: [engine], logEngine: engine, volatileEngines: [], run, warn: () => {} })
  const shard = await run(engine.open(id, { durability: "fsync", cleanup: "delete" }))
  await new Promise((resolve) => shard.append(appendAt(0).payload, resolve))

  const before = open()
  await before.found(1)
  await before.admit(writerOf(1))
  for (const [at, operations] of entries.entries()) before.append(encodeEntry(at + 1, 1, operations))
  before.commit(entries.length, 0)
  await until(() => before.applied === entries.length)
  await before.close()
  if (losesShard) await run(engine.remove(id))

  const replica = open()
  onTestFinished(() => replica.close().then(close))
  await replica.admit(writerOf(2))
  expect(replica.applied).toBe(0)
  return replica
}

/** `vi.waitUntil` would advance the fake clock. */
const until = async (holds: () => boolean) => {
  while (!holds()) await new Promise(setImmediate)
}

it("stays whole when it applies the last entries of a removed shard again", async () => {
  const replica = await restartedAfter([[reconfigure], [appendAt(1)], [appendAt(2)], [remove]])
  for (let index = 1; index <= 4; index++) {
    replica.commit(index, 0)
    await until(() => replica.applied === index || !replica.isWhole)
  }
  expect([replica.isWhole, await replica.shards.states()]).toEqual([true, []])
})

it("continues as the only replica after such entries", async () => {
  const replica = await restartedAfter([[reconfigure, appendAt(1), remove]])
  await replica.dissolve()
  expect(await run(replica.options.logEngine.list)).toEqual([])
})

it("still reports a shard that lacks records and is not removed", async () => {
  const replica = await restartedAfter([[reconfigure], [appendAt(1)]], true)
  replica.commit(2, 0)
  await until(() => replica.applied === 2 || !replica.isWhole)
  expect(replica.isWhole).toBe(false)
})

it("does not take an uncommitted removal for the reason why a shard lacks records", async () => {
  const replica = await restartedAfter([[reconfigure], [appendAt(1)]], true)
  replica.append(encodeEntry(3, 1, [remove]))
  replica.commit(2, 0)
  await until(() => replica.applied === 2 || !replica.isWhole)
  expect(replica.isWhole).toBe(false)
})

it("gives up being whole when another engine has lost a quiet shard, also after a second restart", async () => {
  const [log, first, second] = await Promise.all([1, 2, 3].map(() => start(MemoryEngine.layer())))
  onTestFinished(async () => void (await Promise.all([log, first, second].map(({ close }) => close()))))
  const open = async ({ engine }: typeof log) => {
    const engines = [log.engine, { ...engine, name: "rocksdb", sync: Effect.void }]
    const replica = new Replica({ engines, logEngine: log.engine, volatileEngines: [], run, warn: () => {} })
    await replica.loaded()
    await replica.close()
    return replica
  }
  const shard = await run(first.engine.open(id, { durability: "fsync", cleanup: "delete" }))
  await new Promise((resolve) => shard.append(appendAt(0).payload, resolve))
  await (await open(first)).found(1)
  const { end, isWhole } = (await open(first)).position
  expect(isWhole).toBe(true)

  expect((await open(second)).position).toMatchObject({ isWhole: false, end })
  expect((await open(second)).position).toMatchObject({ isWhole: false, end })
})
