/** How the shards of a node continue in a new log after a seal, while their manifests cannot be stored. On simulated time. */
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import { beforeEach, expect, it } from "vitest"
import { storeFaults } from "./ObjectSupport.js"
import { type ObjectNode, ObjectWorld, type Treatment } from "./ObjectWorld.js"
import { append, idOf, plainOptions, readAll, run } from "./Support.js"

/** Longer than the longest pause between two attempts. */
const retriedMs = 11_000

let objects: ObjectWorld
let node: ObjectNode
let bad: Shard
let good: Shard
beforeEach(() => {
  objects = new ObjectWorld()
})

const simulated = (name: string, driver: () => Promise<void>) =>
  it(name, () =>
    objects.world.run(async () => {
      node = await objects.start({ gatheredBytesMax: 5000 })
      ;[bad, good] = await node.run(() => Promise.all([node.open("bad"), node.open("good")]))
      await Promise.all([write(bad), write(good)])
      await driver()
    })
  )

const sleep = (ms: number) => objects.world.sleep(ms)

/** Resolves with the offset, or with the reason of the error. */
const write = (shard: Shard, valueBytes = 0) =>
  node.run(() =>
    append(shard, [{ key: "k", value: `<${shard.id.topic}>`.padEnd(valueBytes) }]).catch((error: StorageError) => error.reason)
  )

/** Another node takes a third shard over, which seals the log. */
const seal = async (topic = "moved") => {
  await node.run(() => node.open(topic))
  const other = await objects.start()
  await other.run(() => other.open(topic))
}

const treatPuts = (pattern: RegExp, treatment: Treatment) => {
  objects.treat = (request) =>
    request.node === node && request.verb === "put" && pattern.test(request.key) ? treatment : undefined
}

const countsAfterCrash = async () => {
  node.process.kill()
  const next = await objects.start()
  return next.run(() => Promise.all(["bad", "good"].map(async (topic) => (await readAll(await next.open(topic))).length)))
}

for (const fault of [...storeFaults, 8000]) {
  simulated(`serves the other shards while each PUT of one manifest has the fault "${fault}"`, async () => {
    await seal()
    treatPuts(/manifests.*bad/, fault)
    const beganMs = objects.world.nowMs
    const waiting = [1, 2, 3, 4].map(() => write(bad, 1100))
    // The node finds the seal with these appends, and then stores the other manifests.
    await sleep(300)
    expect([await write(good, 1100), await write(good, 1100)]).toEqual([1, 2])
    expect(objects.world.nowMs - beganMs).toBeLessThan(1000)
    expect([await write(bad, 1100), bad.committedOffset()]).toEqual(["full", 1])
    expect([bad.isCongested?.(), good.isCongested?.(), node.engine.fenced()]).toEqual([true, false, undefined])
    await sleep(5000)
    objects.treat = () => undefined
    expect(await Promise.all(waiting)).toEqual([1, 2, 3, 4])
    expect(await countsAfterCrash()).toEqual([5, 3])
  })
}

simulated("keeps the order of the waiting appends through a second seal", async () => {
  await seal()
  treatPuts(/manifests.*bad/, "error")
  const waiting = [write(bad)]
  await write(good)
  await seal("moved-too")
  waiting.push(write(bad))
  expect(await write(good)).toBe(2)
  objects.treat = () => undefined
  expect(await Promise.all(waiting)).toEqual([1, 2])
  expect(await countsAfterCrash()).toEqual([3, 3])
})

for (const event of ["a snapshot", "a second seal"]) {
  simulated(`knows its own manifest, whose answer was lost, after ${event}`, async () => {
    await seal()
    let putCount = 0
    objects.treat = ({ key, verb }) => {
      if (verb !== "put" || !/manifests.*bad/.test(key)) return undefined
      return ++putCount === 1 ? "lost" : "error"
    }
    const waiting = write(bad)
    await sleep(30_000)
    if (event === "a second seal") {
      await seal("moved-too")
      await write(good)
    }
    objects.treat = () => undefined
    if (event === "a snapshot") await node.run(async () => bad.snapshotSlot?.()?.write(Buffer.from("producers")))
    expect(await waiting).toBe(1)
    expect((await countsAfterCrash())[0]).toBe(2)
  })
}

simulated("applies retention to the other shards, and keeps the old log for the shard that still names it", async () => {
  await seal()
  treatPuts(/manifests.*bad/, "error")
  await node.run(() => node.open("bad", { ...plainOptions, retentionMs: 1 }))
  await write(good)
  await node.run(() => node.open("good", { ...plainOptions, retentionMs: 1 }))
  await sleep(30_000)
  await write(good)
  await sleep(3000)
  expect([good.startOffset(), objects.holding("<bad>").length]).toEqual([3, 1])
  await expect(node.run(() => run(bad.trim(1)))).rejects.toMatchObject({ reason: "io" })
  objects.treat = () => undefined
  await sleep(2 * retriedMs)
  expect([bad.startOffset(), objects.holding("<bad>")]).toEqual([1, []])
})

simulated("answers the waiting appends when their shard is removed, or the node stops", async () => {
  await seal()
  treatPuts(/manifests/, "error")
  const [removed, stopped] = [write(bad), write(good)]
  await sleep(1000)
  await node.run(() => run(node.engine.remove(idOf("bad"))))
  expect(await removed).toBe("closed")
  await node.process.stop()
  expect(await stopped).toBe("closed")
})

simulated("reports an outage if no manifest can be stored", async () => {
  await seal()
  treatPuts(/manifests/, "error")
  const waiting = [write(bad, 1500), write(good, 1500)]
  await sleep(1000)
  expect(node.engine.fenced()?.message).toContain("rejects writes")
  objects.treat = () => undefined
  expect([await Promise.all(waiting), node.engine.fenced()]).toEqual([[1, 1], undefined])
})

it("loses no acknowledged append if the node crashes at any request after a seal", async () => {
  for (let nth = 1, count = nth; count >= nth - 1 && nth < 30; nth++) {
    objects = new ObjectWorld()
    count = 0
    await objects.world.run(async () => {
      node = await objects.start()
      ;[bad, good] = await node.run(() => Promise.all([node.open("bad"), node.open("good")]))
      await seal()
      let failures = 2
      objects.treat = (request) => {
        if (request.node !== node) return undefined
        if (++count === nth) node.process.kill()
        return request.verb === "put" && /manifests.*bad/.test(request.key) && failures-- > 0 ? "lost" : undefined
      }
      const fill = async (shard: Shard) => {
        for (let round = 0; round < 3; round++) await write(shard)
      }
      await Promise.allSettled([fill(bad), fill(good)])
      const [badCount, goodCount] = await countsAfterCrash()
      for (const unacknowledged of [badCount - bad.committedOffset(), goodCount - good.committedOffset()])
        expect([0, 1], `request ${nth}`).toContain(unacknowledged)
    })
  }
})

it("deletes the copies of a shard that has moved, although its former owner writes no more", () =>
  objects.world.run(async () => {
    // The shard that stays keeps the shared object, and would be moved to a segment only after this time.
    node = await objects.start({ sharedMsMax: 3_600_000 })
    const shards = await node.run(() => Promise.all([node.open("moved"), node.open("stays")]))
    await Promise.all(shards.map((shard) => write(shard)))
    await sleep(5000)
    await node.run(async () => node.engine.release?.(idOf("moved")))
    const other = await objects.start()
    await other.run(() => other.open("moved"))
    await sleep(60_000)
    expect([objects.holding("<moved>").length, objects.holding("<stays>").length]).toEqual([1, 1])
    expect(await write(shards[1])).toBe(1)
  }))
