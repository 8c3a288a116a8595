/** The periodic passes of the engines do no work for idle shards, and still find the work that becomes due. */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import * as MemoryObjectStore from "@effectmq/storage/MemoryObjectStore"
import { ObjectStore } from "@effectmq/storage/ObjectStore"
import * as RocksEngine from "@effectmq/storage/RocksEngine"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as SharedTierEngine from "@effectmq/storage/SharedTierEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as TieredEngine from "@effectmq/storage/TieredEngine"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import * as Layer from "effect/Layer"
import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest"
import { BatchTail } from "../src/shards/BatchTail.js"
import { dueInSteps, passPauseMs } from "../src/shards/cleaningPasses.js"
import { MemoryShard } from "../src/engines/memory/MemoryShard.js"
import { TierPrimary } from "../src/tier/shared/TierPrimary.js"
import { TierReplica } from "../src/tier/shared/TierReplica.js"
import { TierUpkeep } from "../src/tier/TierUpkeep.js"
import { engineOver, faultyStore } from "./ObjectSupport.js"
import { append, idOf, plainOptions, type Running, readAll, run, start, until } from "./Support.js"

const hourMs = 3_600_000
const cleanIntervalMs = 1

afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

const started = async (layer: Layer.Layer<ShardEngine, StorageError>): Promise<Running> => {
  const running = await start(layer)
  onTestFinished(running.close)
  return running
}

const write = (shard: Shard, key = "k", value = "v") => append(shard, [{ key, value, timestampMs: Date.now() }])
const skipHours = (count: number) => vi.setSystemTime(Date.now() + count * hourMs)

const rocks = () => {
  const directory = mkdtempSync(join(tmpdir(), "effectmq-idle-"))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  return RocksEngine.layer({ directory, cleanIntervalMs, runBytes: 1 })
}

describe.each([
  ["memory", () => MemoryEngine.layer({ cleanIntervalMs })],
  ["rocksdb", rocks],
  ["objects", () => engineOver(faultyStore().inner, { cleanIntervalMs, mergeAfterMs: 0 })]
])("engine %s", (_, layer) => {
  /** Each of the records expires in another pass. */
  const threePasses = async ({ open }: Running) => {
    const shard = await open("expiring", { ...plainOptions, retentionMs: hourMs })
    for (let count = 0; count < 3; count++) {
      await append(shard, [{ key: "k", value: "v", timestampMs: 1 }])
      await until(() => shard.startOffset() === shard.committedOffset())
    }
  }

  /** A compacted shard with one obsolete record, which is too little for another compaction. */
  const slightlyDirty = async (running: Running, options: ShardOptions) => {
    const shard = await running.open("compacted", { ...plainOptions, cleanup: "compact" })
    await write(shard, "large", "v".repeat(2000))
    await write(shard)
    await run(running.engine.clean)
    await running.open("compacted", options)
    await write(shard)
    await threePasses(running)
    expect(await readAll(shard)).toHaveLength(3)
    return shard
  }
  const compacted: ShardOptions = { ...plainOptions, cleanup: "compact" }
  const isCompacted = (shard: Shard) => expect.poll(() => readAll(shard), { timeout: 10_000 }).toHaveLength(2)

  it("applies retention to an idle shard only once its records are old", async () => {
    const running = await started(layer())
    const shard = await running.open("idle", { ...plainOptions, retentionMs: hourMs })
    await write(shard)
    const [keptFrom, runs] = [vi.fn(() => Number.POSITIVE_INFINITY), vi.spyOn(BatchTail.prototype, "runs")]
    shard.holdRetention?.(keptFrom)
    await threePasses(running)
    expect(keptFrom).not.toHaveBeenCalled()
    expect(runs.mock.calls.length).toBeLessThanOrEqual(3)
    skipHours(2)
    await until(() => shard.startOffset() === 1)
  })

  /** Options that count the calls of `dueCompactionEnd`, which goes through all runs of their shard. */
  const counting = (dirtyRatioMin: number, more: Partial<ShardOptions> = {}) => {
    const check = vi.fn()
    const options: ShardOptions = {
      ...compacted,
      ...more,
      get dirtyRatioMin() {
        if (new Error().stack?.includes("dueCompactionEnd") === true) check()
        return dirtyRatioMin
      }
    }
    return { check, options }
  }

  it("does not check a slightly dirty shard, but does after an append", async () => {
    const { check, options } = counting(0.5)
    const shard = await slightlyDirty(await started(layer()), options)
    expect(check).not.toHaveBeenCalled()
    await write(shard, "large", "v".repeat(3000))
    await isCompacted(shard)
    expect(check).toHaveBeenCalled()
  })

  it("does not check a shard that is slightly dirty and has a least lag", async () => {
    const { check, options } = counting(0.5, { compactionLagMs: hourMs })
    await slightlyDirty(await started(layer()), options)
    expect(check).not.toHaveBeenCalled()
  })

  it("compacts a slightly dirty shard after a trim has removed its clean records", async () => {
    const shard = await slightlyDirty(await started(layer()), compacted)
    await run(shard.trim(2))
    await write(shard)
    await expect.poll(() => readAll(shard), { timeout: 10_000 }).toHaveLength(1)
  })

  it("compacts an idle shard after a change of its options", async () => {
    const running = await started(layer())
    const shard = await slightlyDirty(running, compacted)
    await running.open("compacted", { ...compacted, dirtyRatioMin: 0 })
    await isCompacted(shard)
  })

  it("compacts an idle shard when its primary has, and does not check it before", async () => {
    let endMax = 2
    const { check, options } = counting(0, { compactionEndMax: () => endMax })
    const shard = await slightlyDirty(await started(layer()), options)
    expect(check).not.toHaveBeenCalled()
    endMax = 3
    await isCompacted(shard)
  })

  it.each([{ compactionLagMaxMs: hourMs }, { compactionLagMs: hourMs, dirtyRatioMin: 0 }])(
    "compacts an idle shard when the time of %o has passed",
    async (lag) => {
      const shard = await slightlyDirty(await started(layer()), { ...compacted, ...lag })
      skipHours(2)
      await isCompacted(shard)
    }
  )
})

describe("the tier", () => {
  const options = { isUsual: true, cleanIntervalMs, afterMs: hourMs, localMs: 10 * hourMs }
  const tiered: ShardOptions = { ...plainOptions, tier: {}, retentionMs: 100 * hourMs }
  const store = () => Layer.effect(ObjectStore, MemoryObjectStore.make)

  /** Takes a shard through its life. `isIdle` must see some passes that do no work. */
  const live = async (shard: Shard, isIdle: () => Promise<void>) => {
    await isIdle()
    // The time without records does not count towards `afterMs`.
    skipHours(2)
    await isIdle()
    await write(shard)
    await isIdle()
    expect(shard.tieredEndOffset?.()).toBe(0)
    skipHours(2)
    await until(() => shard.tieredEndOffset?.() === 1)
    await isIdle()
    expect(shard.localStartOffset?.()).toBe(0)
    skipHours(10)
    await until(() => shard.localStartOffset?.() === 1)
    await isIdle()
    expect(shard.startOffset()).toBe(0)
    skipHours(100)
    await until(() => shard.startOffset() === 1)
    await isIdle()
  }

  const idleOf = (passCount: () => number, workCount: () => number) => async () => {
    const passes = async () => {
      const before = passCount()
      await until(() => passCount() > before + 4)
    }
    await passes()
    const before = workCount()
    await passes()
    expect(workCount()).toBe(before)
  }

  it("of a node works on a shard only when something is due", async () => {
    const takeSweepRequest = vi.fn(() => false)
    const layer = TieredEngine.layer(MemoryEngine.layer(), { ...options, takeSweepRequest })
    const { open } = await started(Layer.provide(layer, store()))
    const clean = vi.spyOn(TierUpkeep.prototype, "clean")
    const isIdle = idleOf(
      () => takeSweepRequest.mock.calls.length,
      () => clean.mock.calls.length
    )
    await live(await open("idle", tiered), isIdle)
  })

  it("of a group works on a shard only when something is due", async () => {
    const writers = { current: "0".repeat(16), all: new Set(["0".repeat(16)]) }
    const own = Layer.provide(TieredEngine.layer(MemoryEngine.layer(), { writers }), store())
    const { engine } = await started(Layer.provide(SharedTierEngine.layer(own, { ...options, isEnabled: true }), store()))
    const incarnationOf = vi.fn(() => () => ({ lineage: -1, born: 0 }))
    const group = engine.sharedTier?.ofGroup({ groupId: 1, engine, incarnationOf })
    if (group === undefined) throw new Error("the engine has no shared tier")
    const lead = group.lead({ engine: group.engine, mayBegin: () => true })
    const internals = TierPrimary.prototype as unknown as Record<"copy" | "retain", () => Promise<unknown>>
    const work = [vi.spyOn(TierReplica.prototype, "trimLocal"), vi.spyOn(internals, "copy"), vi.spyOn(internals, "retain")]
    const step = vi.spyOn(TierPrimary.prototype, "step")
    const isIdle = idleOf(
      () => step.mock.calls.length,
      () => [...work, incarnationOf].reduce((count, spy) => count + spy.mock.calls.length, 0)
    )
    await live(await run(lead.engine.open(idOf("idle"), tiered)), isIdle)
  })
})

it("looks at a bounded number of shards for an append to the full memory engine, and at all of them in turn", async () => {
  const { open } = await started(MemoryEngine.layer({ bytesMax: 3000, cleanIntervalMs: hourMs }))
  const retained = { ...plainOptions, retentionMs: hourMs }
  for (let index = 0; index < 2500; index++) await open(`idle-${index}`, retained)
  const [last, writer] = [await open("last", retained), await open("writer")]
  const records = [{ key: "k", value: "v".repeat(2000), timestampMs: 1 }]
  await append(last, records)
  const retain = vi.spyOn(MemoryShard.prototype, "retain")
  await expect(append(writer, records)).rejects.toMatchObject({ reason: "full" })
  expect(retain).toHaveBeenCalledTimes(1001)
  await expect(append(writer, records)).rejects.toMatchObject({ reason: "full" })
  expect(await append(writer, records)).toBe(0)
})

it("pauses in a pass, also if no item is due", async () => {
  const steps = new Steps()
  vi.spyOn(steps, "isDue").mockReturnValue(true)
  const pause = vi.spyOn(steps, "pause")
  const due: Array<number> = []
  for await (const item of dueInSteps(Array(1000).keys(), (one) => one === 999, Date.now, steps)) due.push(item)
  expect([due, pause.mock.calls.length]).toEqual([[999], 5])
})

it("stretches the interval of the passes up to three times", () => {
  expect([0, 20_000, 40_000, 1_000_000].map((count) => passPauseMs(10, count))).toEqual([10, 10, 20, 30])
})
