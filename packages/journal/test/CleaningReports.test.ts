/**
 * The primary looks at its shards for a report only if their engine has cleaned one since the last pass.
 */
import { Disk } from "@effectmq/storage/Disk"
import * as FileEngine from "@effectmq/storage/FileEngine"
import { ForwardingShard } from "@effectmq/storage/ForwardingShard"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import { SimulatedDisk } from "@effectmq/storage/SimulatedDisk"
import { append, idOf, run, start } from "@effectmq/testing/EngineHarness"
import * as Layer from "effect/Layer"
import { expect, it, onTestFinished, vi } from "vitest"
import { CleaningReports } from "../src/internal/PrimaryCleaning.js"
import type { HeldShard } from "../src/internal/ShardSet.js"

/** Three shards with two records each, after a first pass. */
const reporting = async (options: ShardOptions = { durability: "fsync", cleanup: "delete" }) => {
  const layer = FileEngine.layerDisk({ directory: "/data", walFileBytes: 1024 * 1024, cleanIntervalMs: 3_600_000 })
  const { close, engine } = await start(Layer.provide(layer, Layer.succeed(Disk, new SimulatedDisk(() => 0.5))))
  onTestFinished(close)
  const held = new Map<string, HeldShard>()
  const shards: Array<Shard> = []
  for (const key of ["a", "b", "c"]) {
    const shard = await run(engine.open(idOf(key), options))
    for (const value of ["1", "2"]) await append(shard, [{ key: "key", value }])
    held.set(key, { born: 1, options, shard })
    shards.push(shard)
  }
  const reports = new CleaningReports()
  const next = (countMax = 100) => reports.next(held, countMax).map(({ compacted, key, start }) => `${key} ${start} ${compacted}`)
  expect(next()).toEqual([])
  return { engine, held, next, options, shards }
}

it("looks at idle shards only once in five minutes of reports", async () => {
  const { next, shards } = await reporting()
  const looks = vi.spyOn(shards[0], "startOffset")
  for (let count = 0; count < 150; count++) next()
  expect(looks).toHaveBeenCalledTimes(0)
  for (let count = 0; count < 150; count++) next()
  expect(looks).toHaveBeenCalledTimes(1)
})

it("reports a trim at once, also if the current pass has already left that shard behind", async () => {
  const { next, shards } = await reporting()
  await run(shards[1].trim(1))
  expect(next(1)).toEqual(["b 1 0"])
  await run(shards[0].trim(1))
  expect([...next(), ...next()]).toEqual(["a 1 0"])
})

it("reports a compaction at once", async () => {
  const { engine, next } = await reporting({ durability: "fsync", cleanup: "compact" })
  await run(engine.clean)
  expect(next()).toEqual(["a 0 2", "b 0 2", "c 0 2"])
})

it("keeps looking at a shard whose start can move without the engine", async () => {
  const { held, next, options, shards } = await reporting()
  const shard = new ForwardingShard(shards[0], idOf("d"))
  held.set("d", { born: 1, options, shard })
  expect(next()).toEqual([])
  vi.spyOn(shard, "startOffset").mockReturnValue(2)
  expect(next()).toEqual(["d 2 0"])
})
