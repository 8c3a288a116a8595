/**
 * `npm run bench -- s3-requests [--cases a,b] [--scale share] [--shrink factor] [--batches count]`: the requests of engine s3, with its
 * default options, on simulated time. The counts do not depend on the machine. Each case writes for a simulated hour, or for the share of an
 * hour that `--scale` gives.
 *
 * Two options save processor time. `--shrink` divides the size of each batch and the engine's byte thresholds by a factor. `--batches` limits
 * the batches of a round of 250 ms, so the same bytes arrive in fewer and larger batches, and the partitions take turns.
 */
import assert from "node:assert"
import { register } from "node:module"
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { Disk } from "@effectmq/storage/disk/Disk"
import { ObjectStore } from "@effectmq/storage/ObjectStore"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { VirtualWorld } from "@effectmq/testing/world/VirtualWorld"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { table } from "../report.mjs"
import { CountingStore } from "./CountingStore.mjs"

const mebibyte = 2 ** 20
const roundMs = 250
/** What a GET costs on AWS, as a share of a PUT. */
const getPrice = 0.08
/** The default of `storage.s3.diskCacheBytes`. The writing node has no such cache, because a simulated disk would count as its memory. */
const diskCacheBytes = 1024 * mebibyte
const batchBytesMin = 100
/** With more, a batch at 1 MiB/s would hold little more than its header. */
const batchesMax = 1000
/** Memory counts as flat if its mean in the last third of a run exceeds that in the second third by no more than this factor. */
const memoryGrowthMax = 1.1

const loads = {
  "1x10": { mibPerSecond: 1, partitions: 10, putsMax: 5, readsCold: true },
  "1x1000": { mibPerSecond: 1, partitions: 1000, putsMax: 5, readsCold: true },
  "1x10000": { mibPerSecond: 1, partitions: 10_000, putsMax: 5 },
  "32x1000": { mibPerSecond: 32, partitions: 1000, putsMax: 0.6 }
}
const cases = Object.fromEntries(
  Object.entries(loads).flatMap(([name, load]) => [30, 100].map((delayMs) => [`${name}-${delayMs}ms`, { ...load, delayMs }]))
)

const roundOf = ({ mibPerSecond, partitions }, { batches, shrink }) => {
  const batchCount = Math.min(partitions, batches)
  return { batchCount, batchBytes: Math.floor((mibPerSecond * mebibyte * roundMs) / 1000 / batchCount / shrink) }
}

/** The largest batch with one record that has at most this size. */
const batchOf = (sizeBytes, valueBytes = sizeBytes - 70) => {
  const builder = new RecordBatchBuilder()
  builder.append(Date.now(), undefined, Buffer.alloc(valueBytes))
  const batch = builder.finish()
  return batch.length <= sizeBytes ? batch : batchOf(sizeBytes, valueBytes - 1)
}

/** Must be called before anything else imports the engine. */
const shrinkEngine = async (factor) => {
  register("./shrinkEngine.mjs", import.meta.url, { data: { factor } })
  const { objectLogDefaults } = await import("../../../packages/storage/dist/engines/object/ObjectLogOptions.js")
  assert.equal(objectLogDefaults.groupBytes, (8 * mebibyte) / factor, "the engine's thresholds were not divided")
}

/** The mean of each sixth of the samples. */
const meansOf = (samples) =>
  Array.from({ length: 6 }, (_, part) => {
    const some = samples.slice(Math.floor((part * samples.length) / 6), Math.ceil(((part + 1) * samples.length) / 6))
    return some.reduce((sum, sample) => sum + sample, 0) / some.length
  })

/** Starts a node in a process of its own. `run` runs a function of its shards there. */
const startNode = async (world, store, partitions, options = {}) => {
  const ObjectEngine = await world.outside(() => import("@effectmq/storage/ObjectEngine"))
  const node = world.process("node")
  const resultOf = (exit) => Effect.runSync(exit)
  const below = Layer.merge(Layer.succeed(ObjectStore, store.service), Layer.succeed(Disk, new SimulatedDisk(() => 0)))
  const layer = Layer.provide(ObjectEngine.layerStore({ name: "s3", ...options }), below)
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
    for (let offset = 0; offset < shard.committedOffset();) {
      const { batches, nextOffset } = await Effect.runPromise(shard.read(offset, { bytesMax: mebibyte }))
      count += batches.length
      offset = nextOffset
    }
  }
  for (let at = 0; at < shards.length; at += 50) await Promise.all(shards.slice(at, at + 50).map(read))
  return count
}

const measure = (load, { batches, collectGarbage, say, seconds, shrink }) => {
  const { delayMs, partitions, putsMax, readsCold } = load
  const world = new VirtualWorld({ seed: 1 })
  return world.run(async () => {
    const { batchBytes, batchCount } = roundOf(load, { batches, shrink })
    const batch = batchOf(batchBytes)
    const store = new CountingStore({ batch, delayMs, partBytes: (8 * mebibyte) / shrink })
    const counted = async (run) => {
      store.counts = { puts: 0, gets: 0 }
      return { result: await run(), ...store.counts }
    }
    const first = await startNode(world, store, partitions)
    const rounds = Math.round((seconds * 1000) / roundMs)
    // A full garbage collection takes time, so memory is sampled only once in a simulated minute, or six times in a shorter run.
    const sampleRounds = Math.min(60_000 / roundMs, Math.ceil(rounds / 6))
    const memory = []
    let [appended, refused, slowed] = [0, 0, 0]
    const done = (error) => {
      if (error !== undefined) refused++
    }
    const writing = await counted(() =>
      first.run(async (shards) => {
        for (let round = 1; round <= rounds; round++) {
          if (shards[0].isCongested()) slowed++
          const bytes = Buffer.allocUnsafeSlow(batchCount * batch.length).fill(batch)
          for (let at = 0; at < bytes.length; at += batch.length)
            shards[appended++ % partitions].append(bytes.subarray(at, at + batch.length), done)
          await world.sleep(roundMs)
          if (round % sampleRounds === 0) memory.push(store.memoryOutside(collectGarbage) / mebibyte)
          if ((round * roundMs) % 600_000 !== 0) continue
          const samples = memory.slice(-10).map((sample) => sample.toFixed(1))
          say(`  minute ${(round * roundMs) / 60_000}: ${store.counts.puts} PUTs; MiB of memory: ${samples.join(" ")}`)
        }
        await world.sleep(roundMs + 2 * delayMs)
      })
    )
    const logSeconds = Math.ceil(store.logAgeMsMax / 1000)
    first.node.kill()
    // The new owner does not merge, so that only its readers' requests are counted.
    const diskCache = { directory: "/cache", bytesMax: diskCacheBytes / shrink }
    const taking = await counted(() => startNode(world, store, partitions, { cleanIntervalMs: 3_600_000, diskCache }))
    store.readsByRange = new Map()
    const reading = readsCold ? await counted(() => taking.result.run(readAll)) : undefined
    taking.result.node.kill()
    const mib = (appended * batch.length * shrink) / mebibyte
    const cost = (writing.puts + getPrice * writing.gets) / mib
    const repeated = [...store.readsByRange.values()].reduce((sum, count) => sum + count - 1, 0)
    const isRead = reading === undefined || (reading.result === appended && repeated === 0)
    const means = meansOf(memory)
    // The caches of a shorter run are still filling.
    const isFlat = seconds < 3600 || means[4] + means[5] <= memoryGrowthMax * (means[2] + means[3])
    const goals = {
      cost: cost <= putsMax,
      "time in the log": logSeconds <= 120,
      "writers not slowed": refused + slowed === 0,
      "cold read": isRead,
      memory: isFlat
    }
    const missed = Object.keys(goals).filter((name) => !goals[name])
    return {
      PUTs: writing.puts,
      GETs: writing.gets,
      "PUTs per MiB": (writing.puts / mib).toFixed(2),
      "with GETs": cost.toFixed(2),
      goal: putsMax,
      "longest in the log": `${logSeconds} s`,
      "mean MiB of memory in each sixth": `${means.map((mean) => mean.toFixed(1)).join(" ")} (peak ${Math.round(Math.max(...memory))})`,
      "takeover, beside 2 requests a partition": taking.puts + taking.gets - 2 * partitions,
      "cold read": reading === undefined ? "" : `${(reading.gets / mib).toFixed(2)} GETs per MiB, ${repeated} repeated`,
      met: missed.length === 0 ? "yes" : `no (${missed.join(", ")})`
    }
  })
}

export const benchRequests = async ({ chosen = Object.keys(cases), flags, say }) => {
  const seconds = Math.round(3600 * Number(flags.scale ?? 1))
  const shrink = Number(flags.shrink ?? 1)
  const batches = Number(flags.batches ?? batchesMax)
  const isValid = seconds >= 1 && [1, 2, 4, 8, 16, 32, 64].includes(shrink) && Number.isInteger(batches) && batches >= 1
  if (chosen.some((name) => !(name in cases)) || !isValid || batches > batchesMax) {
    const options = `[--scale share] [--shrink 2|4|8|16|32|64] [--batches 1..${batchesMax}]`
    say(`usage: npm run bench -- s3-requests [--cases ${Object.keys(cases).join(",")}] ${options}`)
    return 2
  }
  const tooSmall = chosen.filter((name) => roundOf(cases[name], { batches, shrink }).batchBytes < batchBytesMin)
  if (tooSmall.length > 0) {
    say(`With --shrink ${shrink}, these cases would have batches of less than ${batchBytesMin} bytes: ${tooSmall.join(", ")}.`)
    return 2
  }
  if (shrink > 1) await shrinkEngine(shrink)
  setFlagsFromString("--expose-gc")
  const collectGarbage = runInNewContext("gc")
  const rows = []
  for (const name of chosen) {
    rows.push({ case: name, ...(await measure(cases[name], { batches, collectGarbage, say, seconds, shrink })) })
    const { met, "with GETs": cost } = rows.at(-1)
    say(`${name}: ${cost} PUTs per MiB; all goals met: ${met}`)
  }
  const shrunk =
    shrink === 1 ? "" : ` Batches and byte thresholds were divided by ${shrink}, so buffers took that much less memory.`
  say(`\nMiB/s x partitions, and the store's delay. Each case wrote for ${seconds} simulated seconds.${shrunk}\n\n${table(rows)}`)
  return 0
}
