/**
 * One workload on a table in the file engine, run again and again with another call of the disk going wrong each time. After a restart every key
 * has its last acknowledged value or a later one. If the disk has recovered, every key has the value that memory had.
 */
import * as References from "effect/References"
import { env } from "node:process"
import { Disk } from "@effectmq/storage/disk/Disk"
import * as FileEngine from "@effectmq/storage/FileEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import { type Fault, SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Schema from "effect/Schema"
import { expect, it } from "vitest"
import { jsonCodec } from "../src/tables/StateCodec.js"
import { StateTable } from "../src/tables/StateTable.js"

const files = {
  directory: "/data",
  walFileBytes: 8192,
  batchBytesMax: 4096,
  groupBytesMax: 2048,
  compactSegmentBytes: 600,
  tombstoneRetentionMs: 0
}
const keys = ["a", "b", "c", "d", "e"]
const stride = env["EFFECTMQ_TEST_FULL"] === "1" ? 1 : 5
const sweepsMax = 6

const openTable = Effect.gen(function* () {
  const engine = yield* ShardEngine
  const shard = yield* engine.open(
    { tenant: "default", topic: "state", partition: 0 },
    { durability: "fsync", cleanup: "compact" }
  )
  const [time, rows] = [new ManualTime(), new Map<string, number>()]
  const table = new StateTable(
    shard,
    time,
    jsonCodec(() => Schema.Number),
    rows
  )
  yield* table.replay()
  return { engine, time, rows, table }
})

const onDisk = <A, E>(disk: SimulatedDisk, effect: Effect.Effect<A, E, ShardEngine>) =>
  effect.pipe(
    Effect.provide(Layer.provide(FileEngine.layerDisk(files), Layer.succeed(Disk, disk))),
    Effect.provideService(References.MinimumLogLevel, "None"),
    Effect.result,
    Effect.runPromise
  )

/** Returns the values that each key may have after a restart, and whether the table has reported everything as durable. */
const workload = async (disk: SimulatedDisk) => {
  const possible = new Map(keys.map((key) => [key, [undefined] as Array<number | undefined>]))
  const outcome = { possible, isDurable: false, refusals: 0 }
  const random = new SeededRandom(1)
  const run = Effect.gen(function* () {
    const { engine, rows, table, time } = yield* openTable
    const set = (key: string, value: number | undefined) =>
      Effect.callback<void>((resume) => {
        possible.get(key)?.push(value)
        table.set(key, value, (error) => {
          if (error === undefined) possible.set(key, [value])
          else outcome.refusals++
          resume(Effect.void)
        })
        queueMicrotask(() => time.endTick())
      })
    for (let round = 1; round <= 15; round++) {
      const changed = keys.filter(() => random.int(0, 2) === 0)
      yield* Effect.forEach(changed, (key) => set(key, random.int(0, 3) === 0 ? undefined : round), { concurrency: "unbounded" })
      if (round % 5 === 0) yield* Effect.ignore(engine.clean)
    }
    table.whenDurable((error) => {
      if (error !== undefined) return
      outcome.isDurable = true
      for (const key of keys) possible.set(key, [rows.get(key)])
    })
    time.advance(1000)
    // The retries go with this change, so they have been answered when it is.
    yield* set("last", 0)
  })
  await onDisk(disk, run)
  return outcome
}

const newDisk = (seed: number) => {
  const random = new SeededRandom(seed)
  return new SimulatedDisk(() => random.next())
}

const faults: ReadonlyArray<readonly [fault: Fault, unsynced: "lost" | "kept"]> = [
  [{ kind: "error", code: "EIO" }, "lost"],
  [{ kind: "error", code: "ENOSPC" }, "lost"],
  [{ kind: "partial", code: "ENOSPC" }, "kept"],
  [{ kind: "crash" }, "lost"],
  [{ kind: "torn" }, "kept"]
]

it.each(faults)(
  "%j, then a start with unsynced data %s",
  async (fault, unsynced) => {
    const sound = newDisk(0)
    expect(await workload(sound)).toMatchObject({ isDurable: true, refusals: 0 })
    let [refusedRuns, recoveredRuns] = [0, 0]
    const canRecover = "code" in fault && fault.code === "ENOSPC"
    for (let step = 0; step < sweepsMax * sound.calls; step++) {
      const call = sound.calls - (step % sound.calls)
      // A run recovers only from faults in a few late calls. Their numbers vary from run to run, so even a whole sweep can miss them.
      const mayBeSkipped = (canRecover ? recoveredRuns : refusedRuns) > 0
      if (mayBeSkipped && (step >= sound.calls || (call - 1) % stride !== 0)) continue
      const disk = newDisk(call)
      disk.failAt(call, fault)
      const { isDurable, possible, refusals } = await workload(disk)
      const found = await onDisk(disk.restarted(unsynced), openTable)
      if (found._tag === "Failure") throw found.failure
      for (const [key, values] of possible) expect(values, `call ${call}, key ${key}`).toContain(found.success.rows.get(key))
      if (refusals > 0) refusedRuns++
      if (refusals > 0 && isDurable) recoveredRuns++
    }
    expect(refusedRuns).toBeGreaterThan(0)
    if (canRecover) expect(recoveredRuns).toBeGreaterThan(0)
  },
  120_000
)
