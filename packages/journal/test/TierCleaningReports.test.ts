/**
 * With a tier too, the primary looks at its shards for a report only if the start of one may have moved.
 */
import { sharedTierTopic } from "@effectmq/schemas/ReservedTopics"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import * as MemoryObjectStore from "@effectmq/storage/MemoryObjectStore"
import { ObjectStore } from "@effectmq/storage/ObjectStore"
import type { ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as SharedTierEngine from "@effectmq/storage/SharedTierEngine"
import * as TieredEngine from "@effectmq/storage/TieredEngine"
import { append, idOf, plainOptions, run, start, until } from "@effectmq/testing/engines/EngineHarness"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { CleaningReports } from "../src/replica/PrimaryCleaning.js"
import type { HeldShard } from "../src/replica/ShardOpenings.js"

const limits = { isUsual: true, cleanIntervalMs: 1, afterMs: 0, localMs: 0 }
const options: ShardOptions = { ...plainOptions, tier: {} }
const store = () => Layer.effect(ObjectStore, MemoryObjectStore.make)

/** Returns the engine that stores the replica's shards, and the engine through which the primary uses them. */
const enginesOf = async (tier: "own" | "shared"): Promise<readonly [ShardEngineService, ShardEngineService]> => {
  const writers = { current: "0".repeat(16), all: new Set(["0".repeat(16)]) }
  const own = TieredEngine.layer(MemoryEngine.layer(), tier === "own" ? limits : { writers })
  const layer = tier === "own" ? own : SharedTierEngine.layer(own, { ...limits, isEnabled: true })
  const { close, engine } = await start(Layer.provide(layer, store()))
  onTestFinished(close)
  const group = engine.sharedTier?.ofGroup({ groupId: 1, engine, incarnationOf: () => () => ({ lineage: 1, born: 1 }) })
  return group === undefined
    ? [engine, engine]
    : [group.engine, group.lead({ engine: group.engine, mayBegin: () => true }).engine]
}

/** A shard whose three records are only in the tier, after a first pass. */
const reporting = async (tier: "own" | "shared") => {
  const [replica, primary] = await enginesOf(tier)
  const used = await run(primary.open(idOf("a"), options))
  const shard = await run(replica.open(idOf("a"), options))
  const records = ["1", "2", "3"].map((value) => ({ key: "key", value }))
  await append(used, records)
  await until(() => shard.localStartOffset?.() === 3)
  const held = new Map<string, HeldShard>([["a", { born: 1, options, shard }]])
  if (tier === "shared") {
    const catalog = await run(replica.open(idOf(sharedTierTopic), { durability: "fsync", cleanup: "compact" }))
    held.set("catalog", { born: 1, options: plainOptions, shard: catalog })
  }
  const reports = new CleaningReports()
  const next = () => reports.next(held, 100).map(({ key, start }) => `${key} ${start}`)
  expect(next()).toEqual([])
  return { next, shard, used }
}

describe.each(["own", "shared"] as const)("the %s tier", (tier) => {
  it("looks at idle shards only once in five minutes of reports", async () => {
    const { next, shard } = await reporting(tier)
    const looks = vi.spyOn(shard, "startOffset")
    for (let count = 0; count < 150; count++) next()
    expect(looks).toHaveBeenCalledTimes(0)
    for (let count = 0; count < 150; count++) next()
    expect(looks).toHaveBeenCalledTimes(1)
  })

  it("reports a trim of records in the tier at once, although the disk has not changed", async () => {
    const { next, shard, used } = await reporting(tier)
    // The memory engine counts every trim, which would hide a change that the tier has not counted.
    const { local } = shard as typeof shard & { readonly local: typeof shard }
    vi.spyOn(local, "trim").mockReturnValue(Effect.void)
    for (const offset of [1, 3]) {
      await run(used.trim(offset))
      expect(next()).toEqual([`a ${offset}`])
    }
  })
})

it("keeps looking at a shard in the shared tier whose start waits for appends", async () => {
  const { next, shard } = await reporting("shared")
  await run(shard.trim(4))
  expect(next()).toEqual(["a 3"])
  await append(shard, [{ key: "key", value: "4" }])
  expect(next()).toEqual(["a 0"])
})
