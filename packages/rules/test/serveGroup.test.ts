/**
 * A shard group forgets the positions of rules in deleted topics. It reads the topics in steps, so they can change meanwhile.
 */
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import { Messaging } from "@effectmq/messaging/Messaging"
import { emptyImage } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import { expect, it, onTestFinished, vi } from "vitest"
import { serveGroup, type Work } from "../src/engine/serveGroup.js"

type Carrier = Parameters<NonNullable<ActiveGroup["carry"]>>[1]

const topicCount = 5000
/** A topic's id is the version of the image that first has it. */
const topicOf = (topicId: number) => ({ tenant: "default", name: "events", topicId, engine: "memory" }) as Topic
const positions = [
  ["run", 7],
  ["__effectmq_lives", 3]
]

const start = async () => {
  const scope = Effect.runSync(Scope.make())
  onTestFinished(() => Effect.runPromise(Scope.close(scope, Exit.void)))
  const reading = { count: 0 }
  const imageOf = (version: number, deletedIds: ReadonlyArray<number>) => {
    function* values() {
      for (let topicId = 1; topicId <= version; topicId++) {
        reading.count++
        if (!deletedIds.includes(topicId)) yield topicOf(topicId)
      }
    }
    return { ...emptyImage, version, topicsByName: { get: () => undefined, values } }
  }
  let image = imageOf(topicCount, [])
  let notify = (_: unknown) => {}
  const onChange = (listener: typeof notify) => {
    notify = listener
    return () => {}
  }
  let carrier!: Carrier
  const group = { groupId: 1, carry: (_: string, given: Carrier) => (carrier = given) }
  // It reads the topic, but has no partition in this group, so it does not run.
  const work = { job: { tenant: "default" }, topics: ["events"] } as unknown as Work
  const served = Effect.flatMap(MemoryEngine.make(), (engine) =>
    serveGroup(group as never, { byKey: new Map([["rule", work]]), onChange: () => () => {} }).pipe(
      Effect.provideService(ShardEngines, { all: [engine] } as never),
      Effect.provideService(Metadata, { image: () => image, onChange } as never),
      Effect.provideService(Messaging, { spaces: () => [] } as never)
    )
  )
  await Effect.runPromise(Scope.provide(served, scope))
  return {
    reading,
    change: (version: number, ...deletedIds: ReadonlyArray<number>) => {
      const before = image
      image = imageOf(version, deletedIds)
      notify({ before, after: image, topics: { removed: new Set(deletedIds) } })
    },
    store: (topicId: number) => Effect.runPromise(carrier.load(topicOf(topicId), 0, Buffer.from(JSON.stringify(positions)))),
    stored: async (topicId: number) => JSON.parse(String(await Effect.runPromise(carrier.save(topicOf(topicId), 0))))
  }
}

/** Every look at the clock takes 20 ms, so that a job pauses as often as it can. */
const slowMachine = () => {
  let nowMs = performance.now()
  const clock = vi.spyOn(performance, "now").mockImplementation(() => (nowMs += 20))
  onTestFinished(() => clock.mockRestore())
}

it("forgets a deleted topic in steps, and keeps a topic that is created meanwhile", async () => {
  const { change, reading, store, stored } = await start()
  const [kept, deleted, created] = [topicCount, 2, topicCount + 1]
  for (const topicId of [kept, deleted, created]) await store(topicId)
  slowMachine()
  reading.count = 0
  change(topicCount, deleted)
  while (reading.count === 0) await new Promise(setImmediate)
  expect(reading.count).toBeLessThan(topicCount / 2)
  change(created, deleted)
  await expect.poll(() => stored(deleted), { timeout: 10_000 }).toEqual([])
  expect([await stored(kept), await stored(created)]).toEqual([positions, positions])
})

it("forgets a topic that is deleted after the steps have read it", async () => {
  const { change, reading, store, stored } = await start()
  for (const topicId of [1, 2, 3]) await store(topicId)
  slowMachine()
  reading.count = 0
  change(topicCount, 1)
  // Each of the two tables reads all topics.
  while (reading.count <= topicCount) await new Promise(setImmediate)
  change(topicCount, 1, 2)
  await expect.poll(() => Promise.all([1, 2, 3].map(stored)), { timeout: 10_000 }).toEqual([[], [], positions])
})
