/**
 * The part of `EngineSuite` about callbacks, the identity and removal of shards, and the optional members of the ports.
 */
import { batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { type ShardId, shardIdToString } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { expect, it } from "vitest"
import { append, batchOf, idOf, plainOptions, readAll, run } from "./EngineHarness.js"
import type { Restartable } from "./Restartable.js"

const record = (value: string) => [{ key: "k", value }]

export const lifecycleCases = (startEngine: () => Promise<Restartable>): void => {
  it("answers a refusal only after append has returned, and gives it no offset", async () => {
    const engine = await startEngine()
    const shard = await engine.open("a")
    const events: Array<string> = []
    const answered = [batchOf(record("first")), Buffer.alloc(10), batchOf(record("second"))].map(
      (batch) =>
        new Promise((resolve) => {
          const offset = shard.append(batch, () => resolve(events.push("answered")))
          events.push(`returned ${offset}`)
        })
    )
    await Promise.all(answered)
    expect(events).toEqual(["returned 0", "returned -1", "returned 1", "answered", "answered", "answered"])
    expect(engine.service().fenced()).toBeUndefined()
  })

  it("lets callbacks append, read and stop listening, and never reads past the committed offset", async () => {
    const shard = await (await startEngine()).open("a")
    const seen: Array<number> = []
    const stop = shard.onCommitted(() => stop())
    shard.onCommitted((offset) => seen.push(offset))
    const readUpTo = (offset: number) =>
      run(
        Effect.map(shard.read(offset, { bytesMax: 100_000 }), ({ batches, nextOffset }) => {
          expect(Math.max(nextOffset, ...batches.map((batch) => batchEndOffset(batch)))).toBeLessThanOrEqual(
            shard.committedOffset()
          )
          return nextOffset
        })
      )
    const reads: Array<Promise<number>> = []
    await new Promise<void>((resolve, reject) => {
      const appendNext = () =>
        shard.append(batchOf(record("v")), (error, offset) => {
          if (error !== undefined) return reject(error)
          if (offset < 2) appendNext()
          else resolve()
          reads.push(readUpTo(offset))
        })
      appendNext()
    })
    for (const [offset, nextOffset] of (await Promise.all(reads)).entries()) expect(nextOffset).toBeGreaterThan(offset)
    expect(seen).toEqual([1, 2, 3])
  })

  it("tells shards apart by tenant, topic and partition, and keeps a removed one removed", async () => {
    const engine = await startEngine()
    const ids: ReadonlyArray<ShardId> = [
      idOf("a", 1),
      idOf("a", 10),
      idOf("a-1", 0),
      idOf("a.b_c"),
      { ...idOf("a", 1), tenant: "other" }
    ]
    const open = (id: ShardId) => run(engine.service().open(id, plainOptions))
    for (const id of ids) await append(await open(id), record(shardIdToString(id)))
    const [removed, ...kept] = ids as [ShardId, ...Array<ShardId>]
    await run(engine.service().remove(removed))
    await engine.restart()
    expect((await run(engine.service().list)).map(shardIdToString).sort()).toEqual(kept.map(shardIdToString).sort())
    for (const id of kept) {
      const shard = await open(id)
      expect(shard.id).toEqual(id)
      expect(await readAll(shard)).toMatchObject([{ offset: 0, value: shardIdToString(id) }])
    }
    expect((await open(removed)).endOffset()).toBe(0)
  })

  it("answers every append that is under way when its shard is removed", async () => {
    const engine = await startEngine()
    const shard = await engine.open("a")
    const appends = Promise.allSettled([append(shard, record("1")), append(shard, record("2"))])
    await run(engine.service().remove(idOf("a")))
    for (const one of await appends) if (one.status === "rejected") expect(one.reason).toMatchObject({ reason: "closed" })
    expect((await engine.open("a")).endOffset()).toBe(0)
  })

  it("never trims backwards or past the committed offset, and drops nothing outside the given range", async () => {
    const engine = await startEngine()
    const shard = await engine.open("a")
    for (let index = 0; index < 40; index++) await append(shard, record(`${index}`.padEnd(300)))
    await run(shard.trim(3))
    await run(shard.trim(1))
    shard.drop?.(5, 35)
    await run(engine.service().clean)
    await engine.beforeAndAfterRestart("a", async (one) => {
      expect(one.startOffset()).toBe(3)
      const offsets = (await readAll(one)).map(({ offset }) => offset)
      expect(offsets.filter((offset) => offset < 5 || offset >= 35)).toEqual([3, 4, 35, 36, 37, 38, 39])
    })
    const reopened = await engine.open("a")
    await run(reopened.trim(1000))
    expect([reopened.startOffset(), await append(reopened, record("next"))]).toEqual([40, 40])
  })

  it("keeps the promises of the optional members that it has", async () => {
    const engine = await startEngine()
    const { backup, batchBytesMax = 16 * 1024 * 1024, definitions } = engine.service()
    expect(batchBytesMax, "batchBytesMax must be the limit that append enforces").toBeLessThan(5000)
    await append(await engine.open("a"), record("v"))
    if (backup !== undefined) {
      const files = Stream.runForEach(Stream.unwrap(backup), ({ path, read, sizeBytes }) =>
        Effect.map(read(0, sizeBytes), ({ length }) => expect(length, path).toBe(sizeBytes))
      )
      await run(files)
    }
    const definition = { tenant: "default", topic: "a", definition: { partitions: 2 } }
    const key = { id: "00000001".padEnd(24, "a"), wrapped: "second" }
    if (definitions !== undefined) {
      for (const one of [{ ...definition, definition: {} }, definition, { ...definition, topic: "b" }])
        await run(definitions.put(one))
      await run(definitions.remove("default", "b"))
    }
    await engine.restart()
    const { definitions: restarted, keys } = engine.service()
    if (restarted !== undefined) expect(await run(restarted.list)).toEqual([definition])
    // No restart follows, because an encrypted engine would try to unwrap this key.
    if (keys === undefined) return
    for (const one of [{ ...key, wrapped: "first" }, key]) await run(keys.put(one))
    expect((await run(keys.list)).filter(({ id }) => id === key.id)).toEqual([key])
  })
}
