/**
 * `npm run bench -- s3-requests [--cases a,b] [--scale share]`: the requests of engine s3, with its default options, on simulated time.
 * The counts do not depend on the machine. Each case writes for a simulated hour, or for the share of an hour that `--scale` gives.
 */
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as ObjectEngine from "@effectmq/storage/ObjectEngine"
import { ObjectStore } from "@effectmq/storage/ObjectStore"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import { VirtualWorld } from "@effectmq/testing/VirtualWorld"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { table } from "../report.mjs"
import { CountingStore } from "./CountingStore.mjs"

const mebibyte = 2 ** 20
const roundMs = 250
/** What a GET costs on AWS, as a share of a PUT. */
const getPrice = 0.08

const loads = {
  "1x10": { mibPerSecond: 1, partitions: 10, putsMax: 5, readsCold: true },
  "1x1000": { mibPerSecond: 1, partitions: 1000, putsMax: 5, readsCold: true },
  "1x10000": { mibPerSecond: 1, partitions: 10_000, putsMax: 5 },
  "32x1000": { mibPerSecond: 32, partitions: 1000, putsMax: 0.6 }
}
const cases = Object.fromEntries(
  Object.entries(loads).flatMap(([name, load]) => [30, 100].map((delayMs) => [`${name}-${delayMs}ms`, { ...load, delayMs }]))
)

const batchOf = (sizeBytes) => {
  const builder = new RecordBatchBuilder()
  builder.append(Date.now(), undefined, Buffer.alloc(sizeBytes - 70))
  return builder.finish()
}

/** Starts a node in a process of its own. `run` runs a function of its shards there. */
const startNode = async (world, store, partitions, options = {}) => {
  const node = world.process("node")
  const resultOf = (exit) => Effect.runSync(exit)
  const layer = Layer.provide(ObjectEngine.layer({ name: "s3", ...options }), Layer.succeed(ObjectStore, store.service))
  const engine = Context.get(resultOf(await node.start(layer)), ShardEngine)
  const open = (partition) =>
    engine.open({ tenant: "default", topic: "wide", partition }, { durability: "fsync", cleanup: "delete" })
  const all = Array.from({ length: partitions }, (_, partition) => partition)
  const shards = resultOf(await node.run(Effect.forEach(all, open, { concurrency: 100 })))
  return { node, run: async (task) => resultOf(await node.run(Effect.promise(() => task(shards)))) }
}

/** Reads every partition from its start, 50 at a time. Returns the number of batches. */
const readAll = async (shards) => {
  let count = 0
  const read = async (shard) => {
    for (let offset = 0; offset < shard.committedOffset(); ) {
      const { batches, nextOffset } = await Effect.runPromise(shard.read(offset, { bytesMax: mebibyte }))
      count += batches.length
      offset = nextOffset
    }
  }
  for (let at = 0; at < shards.length; at += 50) await Promise.all(shards.slice(at, at + 50).map(read))
  return count
}

const measure = ({ delayMs, mibPerSecond, partitions, putsMax, readsCold }, seconds, collectGarbage) => {
  const world = new VirtualWorld({ seed: 1 })
  return world.run(async () => {
    // Each round writes to at most 1,000 partitions, because a smaller batch would hold little more than its header.
    const perRound = Math.min(partitions, 1000)
    const batch = batchOf(Math.floor((mibPerSecond * mebibyte * roundMs) / 1000 / perRound))
    const store = new CountingStore(batch, delayMs)
    const counted = async (run) => {
      store.counts = { puts: 0, gets: 0 }
      return { result: await run(), ...store.counts }
    }
    const first = await startNode(world, store, partitions)
    const rounds = Math.round((seconds * 1000) / roundMs)
    const memory = []
    let [appended, refused, slowed] = [0, 0, 0]
    const done = (error) => {
      if (error !== undefined) refused++
    }
    const writing = await counted(() =>
      first.run(async (shards) => {
        for (let round = 1; round <= rounds; round++) {
          if (shards[0].isCongested()) slowed++
          for (let index = 0; index < perRound; index++) shards[appended++ % partitions].append(Buffer.from(batch), done)
          await world.sleep(roundMs)
          if (round % Math.ceil(rounds / 8) !== 0) continue
          collectGarbage()
          const { arrayBuffers, heapUsed } = process.memoryUsage()
          memory.push(Math.round((arrayBuffers + heapUsed - store.heldBytes) / mebibyte))
        }
        await world.sleep(roundMs + 2 * delayMs)
      })
    )
    const logSeconds = Math.ceil(store.logAgeMsMax / 1000)
    first.node.kill()
    // The new owner does not merge, so that only its readers' requests are counted.
    const taking = await counted(() => startNode(world, store, partitions, { cleanIntervalMs: 3_600_000 }))
    store.readsByRange = new Map()
    const reading = readsCold ? await counted(() => taking.result.run(readAll)) : undefined
    const mib = (appended * batch.length) / mebibyte
    const cost = (writing.puts + getPrice * writing.gets) / mib
    const repeated = [...store.readsByRange.values()].reduce((sum, count) => sum + count - 1, 0)
    const isRead = reading === undefined || (reading.result === appended && repeated === 0)
    return {
      "PUTs per MiB": (writing.puts / mib).toFixed(2),
      "with GETs": cost.toFixed(2),
      goal: putsMax,
      "longest in the log": `${logSeconds} s`,
      "MiB of memory over time": memory.join(" "),
      "takeover, beside 2 requests a partition": taking.puts + taking.gets - 2 * partitions,
      "cold read": reading === undefined ? "" : `${(reading.gets / mib).toFixed(2)} GETs per MiB, ${repeated} repeated`,
      met: cost <= putsMax && logSeconds <= 120 && refused + slowed === 0 && isRead ? "yes" : "no"
    }
  })
}

export const benchRequests = async ({ chosen = Object.keys(cases), flags, say }) => {
  const seconds = Math.round(3600 * Number(flags.scale ?? 1))
  if (chosen.some((name) => !(name in cases)) || !(seconds >= 1)) {
    say(`usage: npm run bench -- s3-requests [--cases ${Object.keys(cases).join(",")}] [--scale share]`)
    return 2
  }
  setFlagsFromString("--expose-gc")
  const collectGarbage = runInNewContext("gc")
  const rows = []
  for (const name of chosen) {
    rows.push({ case: name, ...(await measure(cases[name], seconds, collectGarbage)) })
    say(`${name}: ${rows.at(-1)["with GETs"]} PUTs per MiB`)
  }
  say(`\nMiB/s x partitions, and the store's delay. Each case wrote for ${seconds} simulated seconds.\n\n${table(rows)}`)
  return 0
}
