/** The setting `storage.sharedTails` reaches the file engine of a server, also when it changes. */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { SharedStores } from "@effectmq/cluster/sharedStores/SharedStores"
import { LiveCell } from "@effectmq/schemas/config/Live"
import { settingsWith } from "@effectmq/schemas/config/Settings"
import { Machine } from "@effectmq/server/Machine"
import * as Storage from "@effectmq/server/storage/Storage"
import { Disk } from "@effectmq/storage/disk/Disk"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { append, idOf, plainOptions } from "@effectmq/testing/engines/EngineHarness"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { expect, it, onTestFinished } from "vitest"

it("a checkpoint keeps very many short tails in one file only while storage.sharedTails is on", async () => {
  const directory = mkdtempSync(join(tmpdir(), "effectmq-tails-"))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const settings = (isOn: boolean) => settingsWith({ "data.dir": directory, "storage.sharedTails": isOn })
  const live = new LiveCell(settings(false))
  // A small disk gets a small write-ahead log.
  const disk = Object.assign(new SimulatedDisk(() => 0.5), { freeBytes: () => 32 * 1024 * 1024 })
  await Effect.gen(function* () {
    const engine = yield* (yield* ShardEngines).engine("file")
    const ids = Array.from({ length: 1100 }, (_, partition) => idOf("t", partition))
    const shards = yield* Effect.forEach(ids, (id) => engine.open(id, plainOptions))
    const hasFileAfterCheckpoint = Effect.gen(function* () {
      yield* Effect.promise(() => Promise.all(shards.map((shard) => append(shard, [{ key: "k", value: "v" }]))))
      // A backup begins with a checkpoint.
      yield* Effect.scoped(engine.prepareBackup ?? Effect.die("the file engine has backups"))
      return disk.paths().some((path) => path.includes("/segments/0-0-"))
    })
    expect(yield* hasFileAfterCheckpoint).toBe(false)
    live.set(settings(true))
    expect(yield* hasFileAfterCheckpoint).toBe(true)
  }).pipe(
    Effect.provide(Storage.layer(live, new SharedStores(1))),
    Effect.provideService(Machine, { ...Machine.defaultValue(), disk: Layer.succeed(Disk, disk) }),
    Effect.provide(Logger.layer([])),
    Effect.runPromise
  )
})
