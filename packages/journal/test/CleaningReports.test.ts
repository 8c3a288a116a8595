/**
 * The primary looks at its shards for a report only if their engine has cleaned one since the last pass.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { Disk } from "@effectmq/storage/disk/Disk"
import * as FileEngine from "@effectmq/storage/FileEngine"
import { ForwardingShard } from "@effectmq/storage/shards/ForwardingShard"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import * as RocksEngine from "@effectmq/storage/RocksEngine"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { append, idOf, plainOptions, run, start, until } from "@effectmq/testing/engines/EngineHarness"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { expect, it, onTestFinished, vi } from "vitest"
import { CleaningReports } from "../src/replica/PrimaryCleaning.js"
import type { HeldShard } from "../src/replica/ShardOpenings.js"

const cleanIntervalMs = 3_600_000

const layers = {
  file: () =>
    Layer.provide(
      FileEngine.layerDisk({ directory: "/data", walFileBytes: 1024 * 1024, cleanIntervalMs }),
      Layer.succeed(Disk, new SimulatedDisk(() => 0.5))
    ),
  memory: () => MemoryEngine.layer({ cleanIntervalMs }),
  rocksdb: () => {
    const directory = mkdtempSync(join(tmpdir(), "effectmq-reports-"))
    onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
    return RocksEngine.layer({ directory, cleanIntervalMs })
  }
}
const names = ["file", "memory", "rocksdb"] as const

const started = async (name: keyof typeof layers) => {
  const { close, engine } = await start(layers[name]())
  onTestFinished(close)
  return engine
}

/** Three shards with two records each, after a first pass. They are opened through `ShardEngines`, as in a cluster. */
const reporting = async (name: keyof typeof layers, options: ShardOptions = plainOptions) => {
  const [engine] = ShardEngines.make([await started(name)]).all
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

it.each(names)("looks at idle shards of engine %s only once in five minutes of reports", async (name) => {
  const { next, shards } = await reporting(name)
  const looks = vi.spyOn(shards[0], "startOffset")
  for (let count = 0; count < 150; count++) next()
  expect(looks).toHaveBeenCalledTimes(0)
  for (let count = 0; count < 150; count++) next()
  expect(looks).toHaveBeenCalledTimes(1)
})

it.each(names)("reports a trim in engine %s at once, also if the current pass has left that shard behind", async (name) => {
  const { next, shards } = await reporting(name)
  await run(shards[1].trim(1))
  expect(next(1)).toEqual(["b 1 0"])
  await run(shards[0].trim(1))
  expect([...next(), ...next()]).toEqual(["a 1 0"])
})

it.each(names)("reports a compaction in engine %s at once", async (name) => {
  const { engine, next } = await reporting(name, { durability: "fsync", cleanup: "compact" })
  await run(engine.clean)
  expect(next()).toEqual(["a 0 2", "b 0 2", "c 0 2"])
})

it("reports a trim at once after the shard has moved to another engine", async () => {
  const [memory, file] = [await started("memory"), await started("file")]
  // The removal from the former engine would count as a cleaning, but it can be late.
  const remove = vi.fn(() => Effect.void)
  const [from, to] = ShardEngines.make([{ ...memory, remove }, file]).all
  const shard = await run(from.open(idOf("a"), plainOptions))
  await append(shard, [{ key: "key", value: "1" }])
  await run(to.open(idOf("a"), { ...plainOptions, formerEngines: ["memory"] }))
  const held = new Map([["a", { born: 1, options: plainOptions, shard }]])
  const reports = new CleaningReports()
  expect(reports.next(held, 100)).toEqual([])
  await until(() => remove.mock.calls.length > 0)
  await run(shard.trim(1))
  expect(reports.next(held, 100)).toMatchObject([{ key: "a", start: 1 }])
})

it("keeps looking at a shard whose start can move without the engine", async () => {
  const { held, next, options, shards } = await reporting("file")
  const shard = new ForwardingShard(shards[0], idOf("d"))
  held.set("d", { born: 1, options, shard })
  expect(next()).toEqual([])
  vi.spyOn(shard, "startOffset").mockReturnValue(2)
  expect(next()).toEqual(["d 2 0"])
})
