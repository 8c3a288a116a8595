/**
 * `npm run bench -- storage [--cases a,b] [--runs n] [--seconds n]`: storage engines in this process, on the disk of this machine.
 * Both sides of a case take turns in one run.
 */
import { join } from "node:path"
import { performance } from "node:perf_hooks"
import * as FileEngine from "@effectmq/storage/FileEngine"
import { ObjectStore } from "@effectmq/storage/ObjectStore"
import * as RocksEngine from "@effectmq/storage/RocksEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as TieredEngine from "@effectmq/storage/TieredEngine"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { tuneV8 } from "@effectmq/server/memory/V8Tuning"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { remove, temporaryFolder } from "../peers.mjs"
import { median, number, table } from "../report.mjs"
import { s3Cases } from "./s3.mjs"

const batchOf = (sizeBytes) => {
  const builder = new RecordBatchBuilder()
  builder.append(Date.now(), "key", Buffer.alloc(sizeBytes, "x"))
  return builder.finish({})
}

/** Takes all and keeps nothing: what is measured is what the broker has to do for a tier. */
const sink = Layer.succeed(ObjectStore, {
  put: () => Effect.succeed("1"),
  putLarge: (_, { read, sizeBytes }) =>
    Effect.as(
      Effect.forEach(
        Array.from({ length: Math.ceil(sizeBytes / 2 ** 23) }, (__, at) => at * 2 ** 23),
        (at) => read(at, Math.min(at + 2 ** 23, sizeBytes)),
        { discard: true }
      ),
      "1"
    ),
  get: () => Effect.die("nothing is read"),
  head: () => Effect.die("nothing is read"),
  list: () => Effect.succeed({ objects: [], next: undefined }),
  deleteMany: () => Effect.void
})

/** Synced appends a second, so many at a time, to the shards in turn. */
const appends =
  (engineOf, { atOnce, options = {}, shards: count, sizeBytes }) =>
  async ({ seconds }) => {
    const folder = temporaryFolder()
    const measured = Effect.gen(function* () {
      yield* tuneV8
      const engine = yield* ShardEngine
      const shards = []
      for (let index = 0; index < count; index++) {
        const id = { tenant: "default", topic: `t${index}`, partition: 0 }
        shards.push(yield* engine.open(id, { durability: "fsync", cleanup: "delete", ...options }))
      }
      const batch = batchOf(sizeBytes)
      return yield* Effect.callback((resume) => {
        let [at, done, open, isOver] = [0, 0, 0, false]
        let begin = 0
        const finish = () => resume(Effect.succeed((done * 1000) / (performance.now() - begin)))
        const next = () => {
          open++
          shards[at++ % count].append(Buffer.from(batch), (error) => {
            if (error !== undefined) return resume(Effect.die(error))
            open--
            done++
            if (!isOver) next()
            else if (open === 0) finish()
          })
        }
        for (let index = 0; index < atOnce; index++) next()
        // The first second is for warming up.
        setTimeout(() => {
          done = 0
          begin = performance.now()
          setTimeout(() => {
            isOver = true
          }, seconds * 1000)
        }, 1000)
      })
    })
    try {
      return await Effect.runPromise(Effect.provide(Effect.scoped(measured), engineOf(folder)))
    } finally {
      remove(folder)
    }
  }

const file = (folder) => FileEngine.layer({ directory: join(folder, "shards") })
const rocks = (folder) => RocksEngine.layer({ directory: join(folder, "rocks") })
const tiered = (folder) => TieredEngine.layer(file(folder), { cleanIntervalMs: 500 }).pipe(Layer.provide(sink))

const many = { atOnce: 1000, shards: 10_000, sizeBytes: 1024 }
const few = { atOnce: 64, shards: 16, sizeBytes: 65_536 }

const cases = {
  "rocksdb-shards": {
    what: "synced appends of 1 KiB a second over 10,000 shards, 1,000 at a time: engine rocksdb beside engine file",
    goal: 1,
    ours: appends(rocks, many),
    beside: appends(file, many)
  },
  tier: {
    what: "synced appends of 64 KiB a second to 16 shards of engine file: with a tier, into a store that keeps nothing, beside none",
    goal: 0.9,
    ours: appends(tiered, { ...few, options: { tier: { isOn: true } } }),
    beside: appends(file, few)
  },
  ...s3Cases
}

/** Both figures of one run, and where it is measured how long the slowest hundredth took. */
const pair = async ({ beside, both, ours }, timing) =>
  both === undefined ? { here: await ours(timing), there: await beside(timing) } : both(timing)

export const benchStorage = async ({ chosen = Object.keys(cases), runs, say, seconds }) => {
  const unknown = chosen.filter((name) => !(name in cases))
  if (unknown.length > 0) {
    say(`usage: npm run bench -- storage [--cases ${Object.keys(cases).join(",")}] [--runs n] [--seconds n]`)
    return 2
  }
  const rows = []
  for (const name of chosen) {
    const { goal, what } = cases[name]
    const [here, there, slowestMs] = [[], [], []]
    for (let run = 0; run < runs; run++) {
      const result = await pair(cases[name], { seconds })
      here.push(result.here)
      there.push(result.there)
      if (result.p99Ms !== undefined) slowestMs.push(result.p99Ms)
    }
    const ratio = median(here) / median(there)
    const range = (values) => `${number(median(values))} (${number(Math.min(...values))} to ${number(Math.max(...values))})`
    const met = ratio >= goal ? "yes" : "no"
    rows.push({
      case: name,
      what,
      "measured engine": `${range(here)}${slowestMs.length === 0 ? "" : `, p99 ${number(median(slowestMs))} ms`}`,
      beside: range(there),
      ratio: `${ratio.toFixed(2)}x`,
      goal: `${goal}x`,
      met
    })
    say(`${name}: ${ratio.toFixed(2)}x`)
  }
  say(`\n${table(rows)}`)
  return 0
}
