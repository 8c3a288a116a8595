/** Merging into shared objects, on simulated time: its requests, its limits, its deadlines, and the races with a takeover. */
import type { ObjectEngineOptions } from "@effectmq/storage/ObjectEngine"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { beforeEach, expect, it, onTestFinished } from "vitest"
import { decodeWhole, encodeChecked } from "../src/disk/CheckedJson.js"
import { type ObjectNode, ObjectWorld, quickMerges, type StoreRequest } from "./ObjectWorld.js"
import { append, idOf, plainOptions, readAll, run } from "./Support.js"

const budget = new Budget()

const logObjects = /^log\/.*\/\d{12}$/
const sharedObjects = /^log\/.*\/s\d-/
const { cleanIntervalMs, mergeAfterMs, purgeAfterMs, sharedMsMax } = quickMerges
/** The log is merged within this time, and its objects are deleted. */
const mergedMs = mergeAfterMs + 2 * cleanIntervalMs

let objects: ObjectWorld
let requests: Array<StoreRequest>
beforeEach(() => {
  objects = new ObjectWorld()
  requests = []
  objects.treat = (request) => void requests.push(request)
})

const simulated = (name: string, driver: () => Promise<void>) => it(name, () => objects.world.run(driver))
const sleep = (ms: number) => objects.world.sleep(ms)
const keysOf = (verb: StoreRequest["verb"], pattern: RegExp) =>
  requests.filter((request) => request.verb === verb && pattern.test(request.key)).map(({ key }) => key)

const openAll = (node: ObjectNode, topics: ReadonlyArray<string>, options?: ShardOptions) =>
  node.run(() => Promise.all(topics.map((topic) => node.open(topic, options))))

const started = async (topics: ReadonlyArray<string>, options: Partial<ObjectEngineOptions> = {}) => {
  const node = await objects.start(options)
  return { node, shards: await openAll(node, topics) }
}

/** Each round is one log object, with the value `<topic:offset>` for each shard. */
const write = (node: ObjectNode, shards: ReadonlyArray<Shard>, rounds: number, valueBytes = 0) =>
  node.run(async () => {
    const record = (shard: Shard) => ({
      key: "k",
      value: `<${shard.id.topic}:${shard.endOffset()}>`.padEnd(valueBytes),
      timestampMs: Date.now()
    })
    for (let round = 0; round < rounds; round++) await Promise.all(shards.map((shard) => append(shard, [record(shard)])))
  })

const expectValues = async (node: ObjectNode, topic: string, count: number) => {
  const records = await node.run(async () => readAll(await node.open(topic)))
  expect(records.map(({ value }) => value?.trim())).toEqual(Array.from({ length: count }, (_, offset) => `<${topic}:${offset}>`))
}

const twenty = Array.from({ length: 20 }, (_, index) => `t${String(index).padStart(2, "0")}`)

simulated("reads each log object once, and writes one sorted object and no manifest for many shards", async () => {
  const { node, shards } = await started([...twenty].reverse(), { cacheBytes: 1, mergeRunsMax: 64, mergeBytes: 1_000_000 })
  await write(node, shards, 8)
  const written = objects.keys(logObjects)
  requests.length = 0
  await sleep(mergedMs)
  expect(keysOf("get", logObjects).filter((key) => written.includes(key))).toEqual(written)
  expect(keysOf("put", /./)).toEqual([expect.stringMatching(sharedObjects), expect.stringMatching(/checkpoint$/)])
  expect(objects.keys(logObjects)).toEqual([])
  const values =
    objects
      .objects()
      .get(objects.keys(sharedObjects)[0])
      ?.match(/<t\d+:\d>/g) ?? []
  expect([values.length, values]).toEqual([160, [...values].sort()])
})

simulated("writes only full log objects under a steady load that fills one just before it is due", async () => {
  const { node, shards } = await started(["a"], { gatherMs: 100, groupBytes: 8500 })
  const waitedMs = await node.run(async () => {
    const appends: Array<Promise<number>> = []
    for (let count = 0; count < 80; count++) {
      const beganMs = Date.now()
      appends.push(append(shards[0], [{ key: "k", value: "v".repeat(930) }]).then(() => Date.now() - beganMs))
      await node.process.sleep(11)
    }
    return Promise.all(appends)
  })
  expect(keysOf("put", logObjects)).toHaveLength(10)
  expect(Math.max(...waitedMs)).toBeLessThan(115)
})

simulated("lets a new owner read a whole topic with one request for each page", async () => {
  const options = { cacheBytes: 1_000_000, mergeRunsMax: 20, mergeBytes: 1_000_000, ownSegmentBytes: 6000 }
  const { node, shards } = await started(twenty, options)
  await write(node, shards, 50)
  node.process.kill()
  const next = await started(twenty, { ...options, cleanIntervalMs: 60_000 })
  requests.length = 0
  for (const topic of twenty) await expectValues(next.node, topic, 50)
  const read = keysOf("get", /./)
  expect([new Set(read).size, keysOf("get", sharedObjects).length]).toEqual([read.length, 2])
})

simulated("gives a shard segments of its own once it is large or old", async () => {
  const { node, shards } = await started(["large", "small"])
  await Promise.all([write(node, [shards[0]], 3, 1000), write(node, [shards[1]], 3)])
  await sleep(mergedMs)
  expect(objects.holding("<large:0>")).toEqual([expect.stringMatching(/^segments/)])
  expect(objects.holding("<small:0>")).toEqual([expect.stringMatching(sharedObjects)])
  await sleep(sharedMsMax)
  expect(objects.holding("<small:0>")).toEqual([expect.stringMatching(/^segments/)])
  await expectValues(node, "small", 3)
})

simulated("takes over a log whose checkpoint has form 1", async () => {
  const { node, shards } = await started(["a"], { checkpointObjects: 1, mergeRunsMax: 64, mergeAfterMs: 3_600_000 })
  await write(node, shards, 4)
  await sleep(cleanIntervalMs)
  node.process.kill()
  const [key] = objects.keys(/checkpoint$/)
  const checkpoint = decodeWhole("checkpoint", key, Buffer.from(objects.objects().get(key) ?? ""), 2)
  Effect.runSync(objects.inner.put(key, encodeChecked("checkpoint", checkpoint, 1)))
  await expectValues(await objects.start(), "a", 4)
})

for (const isRestarted of [false, true]) {
  simulated(
    `removes deleted and expired records from shared objects in time${isRestarted ? ", after a crash" : ""}`,
    async () => {
      const options = { sweepIntervalMs: 3_600_000, sharedMsMax: 3_600_000 }
      let { node, shards } = await started(["deleted", "expired", "kept"], options)
      await write(node, shards, 2)
      await sleep(mergedMs)
      expect(objects.holding("<deleted:")).toEqual([expect.stringMatching(sharedObjects)])
      await node.run(() => run(node.engine.remove(idOf("deleted"))))
      if (isRestarted) {
        node.process.kill()
        node = (await started(["expired", "kept"], options)).node
      }
      await openAll(node, ["expired"], { ...plainOptions, retentionMs: 1000 })
      await sleep(purgeAfterMs + mergedMs)
      expect([objects.holding("<deleted:"), objects.holding("<expired:")]).toEqual([[], []])
      expect(objects.holding("<kept:")).toHaveLength(1)
      await expectValues(node, "kept", 2)
    }
  )
}

simulated("leaves no batch with an old key in a shared object, not even of a deleted topic", async () => {
  const node = await objects.start()
  const cipher = { generation: 1 } as NonNullable<ShardOptions["cipher"]>
  const shards = [...(await openAll(node, ["deleted"])), ...(await openAll(node, ["current"], { ...plainOptions, cipher }))]
  await write(node, shards, 2)
  await sleep(mergedMs)
  await node.run(() => run(node.engine.remove(idOf("deleted"))))
  const rewrite = { generation: 1, isRepeated: false, isStale: () => false, plan: () => {}, advance: async () => {} }
  await node.run(() => run(node.engine.rewrite?.({ ...rewrite, convert: async (_, batch) => batch }) ?? Effect.die("no rewrite")))
  expect(objects.holding("<deleted:")).toEqual([])
  await expectValues(node, "current", 2)
})

simulated("slows and then refuses writers while merges fail, and recovers", async () => {
  const { node, shards } = await started(["a"], { unmergedBytesMax: 5000, cacheBytes: 1 })
  objects.treat = ({ verb }) => (verb === "get" ? "throttled" : undefined)
  await write(node, shards, 4, 1000)
  expect([shards[0].isCongested?.(), node.engine.mergeBacklog?.().load]).toEqual([false, expect.closeTo(0.85, 1)])
  await write(node, shards, 6, 1000)
  expect([shards[0].isCongested?.(), node.engine.fenced()]).toEqual([true, undefined])
  await expect(write(node, shards, 1)).rejects.toMatchObject({ reason: "full", message: expect.stringContaining("to be merged") })
  await sleep(mergedMs)
  objects.treat = () => undefined
  await sleep(mergedMs)
  expect([shards[0].isCongested?.(), node.engine.mergeBacklog?.().bytes]).toEqual([false, 0])
  await expectValues(node, "a", 10)
})

simulated("merges around a damaged log object", async () => {
  const { node, shards } = await started(["a"], { cacheBytes: 1 })
  await write(node, shards, 2)
  Effect.runSync(objects.inner.deleteMany(objects.holding("<a:0>")))
  await sleep(mergedMs)
  expect([objects.holding("<a:1>"), node.engine.mergeBacklog?.().bytes]).toEqual([[expect.stringMatching(sharedObjects)], 0])
  await expect(node.run(() => readAll(shards[0]))).rejects.toMatchObject({ reason: "io" })
})

simulated("keeps the records when the owner merges between a new owner's reading of the log and its seal", async () => {
  const { node, shards } = await started(["a"])
  const next = await objects.start()
  await write(node, shards, 2)
  objects.treat = (request) =>
    request.node === next && request.verb === "put" && logObjects.test(request.key) ? mergedMs : undefined
  await expectValues(next, "a", 2)
})

simulated("deletes nothing that a new owner has adopted, although the former owner merges on", async () => {
  const { node, shards } = await started(["a"])
  const next = await objects.start({ cleanIntervalMs: 60_000 })
  await write(node, shards, 2)
  await openAll(next, ["a"])
  await sleep(mergedMs)
  expect(keysOf("put", sharedObjects)).toHaveLength(1)
  await expectValues(next, "a", 2)
})

simulated("deletes nothing that a new owner has adopted when the former owner meets the seal while it stops", async () => {
  const { node, shards } = await started(["a", "b"], { gatherMs: 250 })
  const next = await objects.start({ cleanIntervalMs: 600_000 })
  await write(node, shards, 2)
  await openAll(next, ["a"])
  let isMerged = false
  objects.treat = ({ key, verb }) => {
    if (verb !== "put" || !key.endsWith("checkpoint")) return undefined
    isMerged = true
    return 60
  }
  while (!isMerged) await sleep(2)
  const waiting = write(node, [shards[1]], 1).catch((error) => error.reason)
  await sleep(1)
  await node.process.stop()
  await waiting
  await expectValues(next, "a", 2)
  await expectValues(next, "b", 2)
})

simulated("keeps a shared object that a manifest with a lost answer names", async () => {
  const first = await started(["a"])
  await write(first.node, first.shards, 2)
  first.node.process.kill()
  const { node, shards } = await started(["a"])
  await write(node, shards, 1)
  let manifests = 0
  objects.treat = ({ key, verb }) =>
    verb === "put" && key.startsWith("manifests") ? (manifests++ === 0 ? "lost" : "error") : undefined
  await sleep(mergedMs)
  await write(node, shards, 8)
  await sleep(mergedMs)
  node.process.kill()
  objects.treat = () => undefined
  await expectValues(await objects.start(), "a", 11)
})

simulated("keeps merged log objects until a checkpoint that was made after their merge is stored", async () => {
  const { node, shards } = await started(["a"], { checkpointObjects: 1, mergeRunsMax: 64 })
  // This checkpoint is made before the merge, and arrives after it. All later ones fail.
  let checkpoints = 0
  objects.treat = ({ key, verb }) =>
    verb === "put" && key.endsWith("checkpoint") ? (checkpoints++ === 0 ? mergedMs : "error") : undefined
  await write(node, shards, 2)
  await sleep(2 * mergedMs)
  expect([objects.keys(sharedObjects).length, objects.keys(logObjects).length]).toEqual([1, 2])
  node.process.kill()
  objects.treat = () => undefined
  await expectValues(await objects.start(), "a", 2)
})

const failures = {
  "manifest is garbage": () => void Effect.runSync(objects.inner.put(objects.keys(/manifests.*bad/)[0], Buffer.from("garbage"))),
  "manifest cannot be stored": () => failPuts(/manifests.*bad/),
  "segments cannot be stored": () => failPuts(/segments.*bad/)
}

const failPuts = (pattern: RegExp) => {
  objects.treat = ({ key, verb }) => (verb === "put" && pattern.test(key) ? "error" : undefined)
}

for (const [name, fail] of Object.entries(failures)) {
  simulated(`refuses only the writers of a shard whose ${name}`, async () => {
    const { node, shards } = await started(["bad", "good"], { unmergedBytesMax: 20_000 })
    const [bad, good] = shards
    fail()
    await expect(write(node, [bad], 50, 1000)).rejects.toMatchObject({ reason: "full" })
    const segments = objects.keys(/segments.*bad/)
    for (let round = 0; round < 12; round++) {
      await write(node, [good], 5, 1000)
      await sleep(1000)
      expect([bad.isCongested?.(), good.isCongested?.()]).toEqual([true, false])
    }
    expect(objects.keys(/segments.*bad/)).toEqual(segments)
    expect(objects.holding("<good:0>")).toEqual([expect.stringMatching(/^segments/)])
    expect(node.engine.mergeBacklog?.().load).toBeGreaterThanOrEqual(2)
    await expect(node.run(() => run(node.engine.clean))).rejects.toBeDefined()
    if (name === "manifest is garbage") return node.run(() => run(node.engine.remove(idOf("bad"))))
    objects.treat = () => undefined
    await sleep(10_000 + mergedMs)
    expect([bad.isCongested?.(), node.engine.mergeBacklog?.().bytes]).toEqual([false, 0])
    await expectValues(node, "bad", bad.endOffset())
  })
}

simulated("goes on in a new log without a shard whose manifest is garbage", async () => {
  const { node, shards } = await started(["bad", "good", "moved"])
  failures["manifest is garbage"]()
  await started(["moved"])
  await write(node, [shards[1]], 2)
  await expect(write(node, [shards[0]], 1)).rejects.toMatchObject({ reason: "corrupt" })
})

simulated("merges the new appends of a shard during its compaction", async () => {
  const { node, shards } = await started(["compacted", "other"], { unmergedBytesMax: 20_000 })
  const writeKeys = (count: number) =>
    node.run(async () => {
      for (let round = 0; round < count; round++) {
        await append(shards[0], [{ key: `k${Math.max(1, shards[0].endOffset())}`, value: "v".repeat(1000) }])
        await node.process.sleep(30)
      }
    })
  await writeKeys(10)
  await sleep(mergedMs)
  let isCompacting = false
  objects.treat = ({ key, verb }) => {
    if (isCompacting || verb !== "put" || !key.startsWith("segments")) return undefined
    isCompacting = true
    return 8000
  }
  await openAll(node, ["compacted"], { ...plainOptions, cleanup: "compact" })
  while (!isCompacting) await sleep(50)
  await writeKeys(60)
  expect(shards.map((shard) => shard.isCongested?.())).toEqual([false, false])
  await sleep(8000)
  node.process.kill()
  const next = await objects.start()
  const records = await next.run(async () => readAll(await next.open("compacted")))
  expect(records.map(({ offset }) => offset)).toEqual(Array.from({ length: 69 }, (_, index) => index + 1))
})

simulated("finishes a key rotation that the former owner of a shard has left half done", async () => {
  const options = { purgeAfterMs: 3_600_000, sharedMsMax: 3_600_000 }
  const [node, next] = [await objects.start(options), await objects.start(options)]
  const encrypted = { ...plainOptions, cipher: { generation: 1 } as NonNullable<ShardOptions["cipher"]> }
  await write(node, [...(await openAll(node, ["old"])), ...(await openAll(node, ["current"], encrypted))], 2)
  await sleep(mergedMs)
  const rotate = ({ engine }: ObjectNode, isRepeated: boolean) => {
    const rewrite = { generation: 1, isRepeated, isStale: () => true, plan: () => {}, advance: async () => {} }
    return run(engine.rewrite?.({ ...rewrite, convert: async (_, batch) => batch }) ?? Effect.die("no rewrite"))
  }
  await next.run(() => rotate(next, false))
  objects.treat = ({ key, verb }) => {
    if (verb !== "put" || !/segments.*current/.test(key)) return undefined
    node.process.kill()
    return "error"
  }
  await expect(node.run(() => rotate(node, false))).rejects.toThrow("killed")
  objects.treat = (request) => void requests.push(request)
  await openAll(next, ["old", "current"], encrypted)
  await next.run(() => rotate(next, true))
  expect(objects.holding("<old:")).toEqual([expect.stringMatching(/^segments/)])
  await expectValues(next, "current", 2)
  requests.length = 0
  await next.run(() => rotate(next, true))
  expect(requests).toEqual([])
})

simulated("removes the records of a deleted topic that its new owner never opened", async () => {
  const { node, shards } = await started(["deleted", "kept"])
  const next = await objects.start()
  await write(node, shards, 2)
  node.engine.release?.(idOf("deleted"))
  await next.run(() => run(next.engine.remove(idOf("deleted"))))
  await write(node, [shards[1]], 1)
  await sleep(purgeAfterMs + mergedMs)
  expect(objects.holding("<deleted:")).toEqual([])
  await expectValues(node, "kept", 3)
})

simulated("merges in smaller steps and into smaller segments on a small node", async () => {
  budget.update({ workingBytes: 200_000 })
  onTestFinished(() => budget.update({ workingBytes: Number.POSITIVE_INFINITY }))
  const limits = {
    mergeRunsMax: 64,
    mergeBytes: 1_000_000,
    budget,
    segmentBytes: 1_000_000,
    ownSegmentBytes: 1,
    mergeAfterMs: 3_600_000
  }
  const { node, shards } = await started(["t"], limits)
  await write(node, shards, 2, 40_000)
  await sleep(mergedMs)
  expect(objects.keys(/^segments/)).toHaveLength(2)
  await expectValues(node, "t", 2)
})
