/**
 * What waits is bounded in bytes, whatever of a message the bytes are in.
 */
import { describe, expect, it } from "vitest"
import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { FeedQueues, feedMemoryOf } from "../src/log/FeedQueues.js"
import { settled, TestSubscriber, World } from "./support/World.js"

const manyProperties = Array.from({ length: 1000 }, (_, index) => [`name ${index}`, "value"] as const)

describe("the size of a message", () => {
  it("is payload, topic and properties, and stays what it is", () => {
    const world = World.make()
    expect(world.message("topic", "payload").sizeBytes).toBe(12)
    const message = world.message("topic", "x", { userProperties: manyProperties })
    const size = message.sizeBytes
    const characters = manyProperties.reduce((sum, [name, value]) => sum + name.length + value.length, 0)
    expect(size).toBeGreaterThan(characters + 1000 * 100)
    expect(message.sizeBytes).toBe(size)
    expect(message.compact().sizeBytes).toBe(size)
    const few = world.message("topic", "x", { userProperties: manyProperties.slice(0, 1) })
    expect(few.sizeBytes).toBeGreaterThan(100)
  })
})

describe("a feed", () => {
  it("of a reader that is slow holds few large messages; all of them come, once and in order", async () => {
    const world = World.make({ feedQueueBytesMax: 300_000 })
    const durable = new TestSubscriber(world, "durable", true, 1).subscribe("a").follow()
    const numbers = Array.from({ length: 30 }, (_, index) => String(index).padEnd(100_000))
    let most = 0
    for (const text of numbers) {
      world.publish("a", text)
      world.commit()
      most = Math.max(most, durable.feed?.queuedCount ?? 0)
    }
    expect(most).toBe(3)
    await settled(world, () => {
      durable.acknowledge()
      // Two are what one read of the log brings, while no more than half the bytes are taken.
      expect(durable.feed?.queuedCount).toBeLessThanOrEqual(4)
      expect(durable.received.length).toBe(numbers.length)
    })
    expect(durable.received).toEqual(numbers)
  })

  it("holds one message while all feeds together hold too much, and gets the others later", async () => {
    const feedQueues = new FeedQueues(feedMemoryOf(new Budget(), 500_000))
    const world = World.make({ feedQueueBytesMax: 300_000, feedQueues })
    const topics = ["a", "b", "c", "d", "e", "f"]
    const readers = topics.map((topic) => new TestSubscriber(world, topic, true, 1).subscribe(topic).follow())
    const numbers = Array.from({ length: 10 }, (_, index) => String(index).padEnd(100_000))
    for (const text of numbers) {
      for (const topic of topics) world.publish(topic, text)
      world.commit()
    }
    // What there was room for, and one message of each that had none.
    expect(feedQueues.bytes).toBeLessThan(500_000 + topics.length * 100_100)
    await settled(world, () => {
      for (const reader of readers) reader.acknowledge()
      for (const reader of readers) expect(reader.received.length).toBe(numbers.length)
    })
    for (const reader of readers) expect(reader.received).toEqual(numbers)
    expect(feedQueues.bytes).toBe(0)
  })

  it("gives its room back to all feeds when it is cleared", () => {
    const feedQueues = new FeedQueues()
    const world = World.make({ feedQueues })
    const reader = new TestSubscriber(world, "reader", true, 0).subscribe("a").follow()
    world.publish("a", "waits")
    world.commit()
    expect(feedQueues.bytes).toBeGreaterThan(0)
    reader.feed?.clear()
    expect(feedQueues.bytes).toBe(0)
  })

  it("counts what is in properties", () => {
    const world = World.make({ feedQueueBytesMax: 300_000 })
    const durable = new TestSubscriber(world, "durable", true, 1).subscribe("a").follow()
    for (let index = 0; index < 20; index++) world.publish("a", "x", { userProperties: manyProperties })
    world.commit()
    expect(durable.feed?.queuedCount).toBe(3)
  })
})

describe("retained messages", () => {
  const kept = (world: World) => world.space.retained.match("#").map(({ message }) => message.topic)

  it("are refused past the bytes that there are for them, and taken again when there is room", () => {
    const world = World.make()
    const { retained } = world.space
    for (const topic of ["1", "2"]) world.publish(topic, "x".repeat(19), { retain: true })
    const bytesMax = retained.bytes + 10
    const eighth = Math.floor(bytesMax / 8)
    retained.limits = { ...retained.limits, bytesMax, payloadBytesMax: bytesMax }
    world.publish("3", "x".repeat(19), { retain: true })
    expect(kept(world)).toEqual(["1", "2"])
    expect(world.space.retained.refusedCount).toBe(1)
    expect(world.space.retained.bytes).toBe(bytesMax - 10)
    // What replaces another counts in its stead, and may take an eighth more.
    world.publish("1", "y".repeat(29), { retain: true })
    expect(world.space.retained.bytes).toBe(bytesMax)
    world.publish("1", "y".repeat(29 + eighth), { retain: true })
    expect(world.space.retained.bytes).toBe(bytesMax + eighth)
    // Past that the old value goes: it would pass for the newest.
    world.publish("1", "y".repeat(30 + eighth), { retain: true })
    expect(world.space.retained.refusedCount).toBe(2)
    expect(kept(world)).toEqual(["2"])
    expect(world.space.retained.takeRefusals()).toEqual({ count: 2, topic: "1" })
    world.publish("3", "x".repeat(bytesMax - retained.bytes), { retain: true })
    world.publish("4", "x", { retain: true })
    expect(world.space.retained.takeRefusals()).toBeUndefined()
    world.time.advance(60_000)
    expect(world.space.retained.takeRefusals()).toEqual({ count: 1, topic: "3" })
    world.commit()
    const again = World.make({ retainedBytesMax: bytesMax, shards: world.shards })
    expect(kept(again)).toEqual(["2", "4"])
  })

  it("count with their properties; those of the broker do not count", () => {
    const world = World.make({ retainedBytesMax: 1000 })
    world.publish("$SYS/figures", "x".repeat(900), { qos: 0, retain: true })
    world.publish("many", "x", { retain: true, userProperties: manyProperties })
    world.publish("few", "x", { retain: true, userProperties: manyProperties.slice(0, 5) })
    expect(kept(world)).toEqual(["few"])
  })
})

describe("delayed messages", () => {
  it("are refused past the bytes that there are for them, and taken again when some have gone", () => {
    const world = World.make({ delayedBytesMax: 50 })
    world.space.restored(new Set(), () => false)
    const schedule = (on: World, text: string, afterMs: number) =>
      on.space.delayed.schedule(on.message("a", text), on.time.nowMs() + afterMs, undefined, 0) !== undefined
    expect(schedule(world, "x".repeat(50), 10)).toBe(false)
    expect(schedule(world, "x".repeat(39), 10)).toBe(true)
    expect(schedule(world, "x".repeat(10), 10)).toBe(false)
    world.commit()
    const again = World.make({ delayedBytesMax: 50, shards: world.shards })
    again.space.restored(new Set(), () => false)
    expect(again.space.delayed.bytes).toBe(world.space.delayed.bytes)
    expect(again.space.delayed.bytes).toBeGreaterThan(40)
    expect(schedule(again, "x".repeat(10), 10)).toBe(false)
    again.time.advance(1000)
    again.commit()
    expect(again.space.delayed.bytes).toBe(0)
    expect(schedule(again, "x".repeat(49), 10)).toBe(true)
  })

  it("count with their properties", () => {
    const world = World.make({ delayedBytesMax: 1000 })
    const message = world.message("a", "x", { userProperties: manyProperties })
    expect(world.space.delayed.schedule(message, world.time.nowMs() + 10, undefined, 0)).toBeUndefined()
  })
})

it("the queues of a shard group that leaves the node give their memory back", () => {
  const nodeMemory = feedMemoryOf(new Budget(), 1000)
  const [leaving, staying] = [new FeedQueues(nodeMemory), new FeedQueues(nodeMemory)]
  leaving.add(1000, 1)
  expect(staying.isFull).toBe(true)
  leaving.close()
  expect(nodeMemory.bytes).toBe(0)
  leaving.add(-1000, -1)
  expect([staying.isFull, nodeMemory.bytes]).toEqual([false, 0])
})
