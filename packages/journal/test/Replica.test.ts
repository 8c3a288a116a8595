import { encodeEntry, type Operation } from "@effectmq/schemas/journal/JournalEntry"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import { Replica } from "../src/replica/Replica.js"

const key = "memory/t/old/0"
const run = Effect.runPromise
const writer = { epoch: 1, progressed: () => {}, evicted: () => {} }

/** A replica with one record that is older than its shard's retention. */
const withExpired = (test: (replica: Replica, isKept: () => Promise<boolean>) => Promise<void>) =>
  Effect.flatMap(ShardEngine, (engine) =>
    Effect.promise(async () => {
      const replica = new Replica({ engines: [engine], logEngine: engine, volatileEngines: [], run, warn: expect.fail })
      await replica.found(1)
      await replica.admit(writer)
      const builder = new RecordBatchBuilder()
      builder.append(1, "key", Buffer.from("value"))
      const open: Operation = {
        kind: "open",
        key,
        payload: Buffer.from(JSON.stringify({ cleanup: "delete", retentionMs: 1000 }))
      }
      replica.append(encodeEntry(1, 1, [open, { kind: "append", key, payload: builder.finish() }]))
      replica.commit(1, 0)
      await vi.waitUntil(() => replica.applied === 1, 30_000)
      await test(replica, async () => {
        await replica.exclusively(undefined, () => run(engine.clean))
        return replica.shards.held.get(key)?.shard?.startOffset() === 0
      })
      await replica.close()
    })
  ).pipe(Effect.provide(MemoryEngine.layer()), run)

it("applies retention only once it has caught up with its owner", () =>
  withExpired(async (replica, isKept) => {
    expect(await isKept()).toBe(true)
    replica.commit(1, 0)
    expect(await isKept()).toBe(false)
  }))

it("forgets the retention of an earlier journal, which may have been raised since", () =>
  withExpired(async (replica) => {
    await replica.dissolve()
    await replica.found(2)
    expect(await replica.shards.states()).toEqual([{ key, born: 0, end: 1, options: { durability: "fsync", cleanup: "delete" } }])
  }))

it("refuses the owner of an older epoch", () =>
  withExpired(async (replica) => {
    await replica.admit({ ...writer, epoch: 2 })
    await expect(replica.admit(writer)).rejects.toThrow("older")
  }))

it.each([
  { copy: "broke off", appended: ["lives", "log"], removed: [], kept: [] },
  { copy: "is whole", appended: ["lives", "log", "log"], removed: [], kept: ["lives", "log"] },
  { copy: "lacks a shard that was removed meanwhile", appended: ["lives"], removed: ["log"], kept: ["lives"] }
])("the next owner has the volatile shards $kept of a copy that $copy", ({ appended, kept, removed }) =>
  Effect.flatMap(ShardEngine, (engine) =>
    Effect.promise(async () => {
      const replica = new Replica({ engines: [engine], logEngine: engine, volatileEngines: [engine], run, warn: expect.fail })
      await replica.found(1)
      await replica.admit(writer)
      const keyOf = (topic: string) => `memory/t/${topic}/0`
      const options = { durability: "os", cleanup: "delete" } as const
      const wanted = ["lives", "log"].map((topic, at) => ({ key: keyOf(topic), born: 0, options, end: at + 1 }))
      await replica.beginVolatileCopy(writer, writer.epoch, wanted)
      const store = (operation: Operation) => replica.storeCopied(writer, replica.volatile, encodeEntry(0, 0, [operation]))
      for (const key of appended.map(keyOf)) {
        const builder = new RecordBatchBuilder()
        builder.append(1, "key", Buffer.from("value"))
        const payload = builder.finish()
        payload.writeBigInt64BE(BigInt(replica.volatile.held.get(key)?.shard?.endOffset() ?? 0))
        await store({ kind: "append", key, payload })
      }
      for (const key of removed.map(keyOf)) await store({ kind: "remove", key, payload: Buffer.from("null") })
      await replica.ownVolatile(writer.epoch + 1)
      expect([...replica.volatile.held.keys()]).toEqual(kept.map(keyOf))
      await replica.close()
    })
  ).pipe(Effect.provide(MemoryEngine.layer()), run)
)

it("does not begin a journal before the other engines have synced their shards", () =>
  Effect.flatMap(ShardEngine, (engine) =>
    Effect.promise(async () => {
      const wasWhole: Array<boolean> = []
      const sync = Effect.sync(() => void wasWhole.push(replica.isWhole))
      const engines = [engine, { ...engine, name: "rocksdb", list: Effect.succeed([]), sync }]
      const replica: Replica = new Replica({ engines, logEngine: engine, volatileEngines: [], run, warn: expect.fail })
      await replica.found(1)
      expect([wasWhole, replica.isWhole]).toEqual([[false], true])
      await replica.close()
    })
  ).pipe(Effect.provide(MemoryEngine.layer()), run))

it("on a full disk, removes a shard instead of applying the large batches before its committed removal", () =>
  Effect.flatMap(ShardEngine, (memory) =>
    Effect.promise(async () => {
      const engine = { ...memory, space: { roomBytes: () => 0, isExhausted: () => true, expectRemoval: () => {} } }
      const replica = new Replica({ engines: [engine], logEngine: engine, volatileEngines: [], run, warn: expect.fail })
      await replica.found(1)
      await replica.admit(writer)
      const open: Operation = { kind: "open", key, payload: Buffer.from(JSON.stringify({ cleanup: "delete" })) }
      const remove: Operation = { kind: "remove", key, payload: Buffer.alloc(0) }
      const large = (): Operation => {
        const builder = new RecordBatchBuilder()
        builder.append(1, "key", Buffer.alloc(100_000))
        return { kind: "append", key, payload: builder.finish() }
      }
      replica.append(encodeEntry(1, 1, [open]))
      replica.commit(1, 0)
      await vi.waitUntil(() => replica.applied === 1, 30_000)
      const first = replica.shards.held.get(key)?.shard
      const entries = [[large()], [remove, open, large()], [remove]]
      for (const [at, operations] of entries.entries()) replica.append(encodeEntry(at + 2, 1, operations))
      await vi.waitUntil(() => replica.synced === 4, 30_000)
      // The last removal is not committed, so the second shard keeps its batch.
      replica.commit(3, 0)
      await vi.waitUntil(() => replica.applied === 3, 30_000)
      expect([first?.endOffset(), replica.shards.held.get(key)?.shard?.endOffset()]).toEqual([0, 1])
      await replica.close()
    })
  ).pipe(Effect.provide(MemoryEngine.layer()), run))
