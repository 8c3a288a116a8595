/**
 * Queues on a disk that fails, tears writes, fills up and loses what was not synced: nothing confirmed is lost, and nothing whose settling
 * is durable comes back.
 */
import * as References from "effect/References"
import { systemTime, type Time } from "@effectmq/runtime/clock/Time"
import { liveOf } from "@effectmq/schemas/config/Live"
import { Disk } from "@effectmq/storage/disk/Disk"
import * as FileEngine from "@effectmq/storage/FileEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import { type Fault, SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import { describe, expect, it } from "vitest"
import { QueueMemory } from "../src/scheduling/QueueMemory.js"
import { MessageQueue } from "../src/MessageQueue.js"
import type { Delivery, QueueDeclaration } from "../src/Queue.js"
import { plainSettings } from "../src/QueueSettings.js"
import { StoredQueues } from "../src/storage/StoredQueues.js"
import { Turns } from "../src/scheduling/Turns.js"
import { WritePressure } from "../src/scheduling/WritePressure.js"
import { messageOf, plainConsume, plainFormats, QueueWorld, TestConsumer } from "./QueueWorld.js"

const tick = () => new Promise<void>((resolve) => setImmediate(resolve))

const smallFiles = { directory: "/data", walFileBytes: 65_536, segmentBytes: 8192, compactSegmentBytes: 4096 }

/** What must hold over all lives of one queue. */
class Ledger {
  nextId = 1
  readonly confirmed = new Set<number>()
  readonly settled = new Set<number>()
  /** Settled, and a restart knows. */
  readonly done = new Set<number>()
}

interface Running {
  readonly queue: MessageQueue
  readonly close: () => Promise<void>
}

/** undefined where the disk fails while it starts. */
const start = async (disk: SimulatedDisk, declaration: QueueDeclaration, world: QueueWorld): Promise<Running | undefined> => {
  const scope = Effect.runSync(Scope.make())
  let isClosed = false
  const close = () => {
    isClosed = true
    return Effect.runPromise(Effect.ignore(Scope.close(scope, Exit.void)))
  }
  // The timers end with the process. Otherwise the retries of a crashed disk would continue in later test files.
  const time: Time = { ...systemTime, after: (delayMs, task) => systemTime.after(delayMs, () => isClosed || task()) }
  const opening = Effect.gen(function* () {
    const layer = FileEngine.layerDisk(smallFiles).pipe(Layer.provide(Layer.succeed(Disk, disk)))
    const engine = Context.get(yield* Layer.buildWithScope(layer, scope), ShardEngine)
    const turns = new Turns(time)
    const run = (effect: Effect.Effect<void>) =>
      void Effect.runFork(Effect.provideService(effect, References.MinimumLogLevel, "None"))
    const stored = yield* StoredQueues.open({ engine, turns, durability: liveOf("fsync"), run, pressure: new WritePressure() })
    const storage = yield* stored.storageOf("default", declaration)
    // So little memory that most messages are read from the store.
    return new MessageQueue(declaration, world, turns, new QueueMemory(4000, 400), storage, plainFormats)
  })
  const exit = await Effect.runPromiseExit(opening)
  if (Exit.isSuccess(exit)) return { queue: exit.value, close }
  await close()
  return undefined
}

const live = async (random: SeededRandom, { queue }: Running, world: QueueWorld, ledger: Ledger, disk: SimulatedDisk) => {
  const consumer = new TestConsumer()
  queue.consume(consumer, { ...plainConsume, prefetch: 20 })
  for (let step = 0; step < 60 && !disk.crashed; step++) {
    for (let count = random.int(0, 6); count > 0; count--) {
      const id = ledger.nextId++
      queue.publish(messageOf(id, { bodySize: random.int(8, 200), priority: random.int(-1, 2) }), world, id)
    }
    const held = [...consumer.deliveryById.keys()]
    for (const id of held) {
      if (random.chance(0.5)) continue
      const delivery: Delivery = consumer.take(id)
      if (random.chance(0.2)) queue.release(delivery, false)
      else {
        queue.ack(delivery)
        ledger.settled.add(id)
      }
    }
    if (random.chance(0.1)) {
      const before = [...ledger.settled]
      queue.whenSettled((isDurable) => {
        if (isDurable) for (const id of before) ledger.done.add(id)
      })
    }
    await tick()
  }
  for (const id of world.accepted.splice(0)) ledger.confirmed.add(id)
}

/** Takes out everything, and puts it back. */
const verify = async ({ queue }: Running, ledger: Ledger): Promise<void> => {
  const consumer = new TestConsumer()
  const subscription = queue.consume(consumer, plainConsume)
  const deadline = Date.now() + 5000
  while (queue.counts().ready > 0 && Date.now() < deadline) await tick()
  expect(queue.counts().ready).toBe(0)
  const found = new Set(consumer.ids)
  expect(found.size).toBe(consumer.ids.length)
  const lost = [...ledger.confirmed].filter((id) => !found.has(id) && !ledger.settled.has(id))
  const back = [...ledger.done].filter((id) => found.has(id))
  expect({ lost, back }).toEqual({ lost: [], back: [] })
  // Those whose settling was lost are to be settled again.
  for (const id of found) ledger.settled.delete(id)
  subscription?.cancel()
  for (const delivery of consumer.deliveryById.values()) queue.release(delivery, false)
}

const faults: ReadonlyArray<Fault> = [
  { kind: "crash" },
  { kind: "torn" },
  { kind: "error", code: "ENOSPC" },
  { kind: "partial", code: "ENOSPC" }
]

const run = async (seed: number): Promise<void> => {
  const random = new SeededRandom(seed)
  const kind = random.chance(0.5) ? "quorum" : "classic"
  const settings = { ...plainSettings, priorityMax: random.chance(0.5) ? 2 : 0 }
  const declaration: QueueDeclaration = { name: "orders", kind, durable: true, autoDelete: false, settings }
  const ledger = new Ledger()
  let disk = new SimulatedDisk(random.next)
  for (let life = 0; life < 4; life++) {
    const world = new QueueWorld()
    const isLast = life === 3
    const running = await start(disk, declaration, world)
    if (running !== undefined) {
      await verify(running, ledger)
      if (isLast) return running.close()
      disk.failAt(random.int(1, 120), faults[random.int(0, faults.length - 1)] as Fault)
      await live(random, running, world, ledger, disk)
      disk.crash()
      // The machine has stopped: nobody waits for what the process still does.
      void running.close()
    }
    disk = disk.restarted(random.chance(0.5) ? "lost" : "kept")
  }
}

describe("a queue on a failing disk", () => {
  it("keeps what it confirmed and forgets what was settled", async () => {
    for (let seed = 1; seed <= 6; seed++) {
      try {
        await run(seed)
      } catch (cause) {
        throw new Error(`seed ${seed}: ${(cause as Error).message}`, { cause })
      }
    }
  })
})

describe("a queue that is started again", () => {
  const declaration: QueueDeclaration = { name: "q", kind: "classic", durable: true, autoDelete: false, settings: plainSettings }
  const lives = async (disk: SimulatedDisk): Promise<Running & { readonly world: QueueWorld }> => {
    const world = new QueueWorld()
    const running = await start(disk, declaration, world)
    if (running === undefined) throw new Error("the queue does not start")
    return { ...running, world }
  }

  it("has forgotten what was on the disk for want of memory alone", async () => {
    const disk = new SimulatedDisk(new SeededRandom(1).next)
    const first = await lives(disk)
    for (let id = 1; id <= 200; id++) {
      first.queue.publish(messageOf(id, { persistent: id % 3 === 0, bodySize: 50 }), first.world, id)
      if (id % 20 === 0) await tick()
    }
    while (first.world.accepted.length < 200) await tick()
    expect(first.queue.counts().ready).toBe(200)
    await first.close()
    const second = await lives(disk.restarted("kept"))
    expect(second.queue.counts()).toMatchObject({ ready: 66, readyBytes: 66 * 50 })
    const consumer = new TestConsumer()
    second.queue.consume(consumer, plainConsume)
    while (consumer.ids.length < 66) await tick()
    expect(consumer.ids.filter((id) => id % 3 !== 0)).toEqual([])
    await second.close()
  })
})
