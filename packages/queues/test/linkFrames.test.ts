/**
 * A link sends few frames, and no consumer waits for that. The clock stands still unless a test advances it.
 */
import { expect, it } from "vitest"
import type { ConsumeOptions } from "../src/Queue.js"
import { LinkedWorld } from "./LinkedWorld.js"
import { messageOf, plainConsume, TestConsumer } from "./QueueWorld.js"

const start = async (options: Partial<ConsumeOptions> = {}, consumer = new TestConsumer()) => {
  const world = new LinkedWorld()
  const queue = world.remote()
  const subscription = queue.consume(consumer, { ...plainConsume, ...options })
  await world.settle()
  world.sentCount = 0
  let nextId = 0
  /** These messages do not cross the link on their way in. */
  const fill = (count: number, bodySize = 8) => {
    for (let left = count; left > 0; left--) world.server.queue("one")?.publish(messageOf(nextId++, { bodySize }), undefined, 0)
    return world.settle()
  }
  return { world, queue, consumer, subscription, fill }
}

it("sends the publishes and acknowledgements of one tick in one frame", async () => {
  const { consumer, fill, queue, world } = await start()
  await fill(3)
  for (const id of [0, 1, 2]) {
    queue.ack(consumer.take(id))
    queue.publish(messageOf(10 + id), world, id)
    await Promise.resolve()
  }
  await world.settle()
  expect([world.sentCount, world.accepted, consumer.ids]).toEqual([1, [0, 1, 2], [0, 1, 2, 10, 11, 12]])
  expect(world.server.queue("one")?.counts().unacknowledged).toBe(3)
})

it("sends a request behind the publishes that wait for the end of the tick", async () => {
  const { queue, subscription, world } = await start()
  subscription.cancel()
  const counts: Array<number> = []
  queue.publish(messageOf(0), world, 0)
  queue.whenCurrent(() => counts.push(queue.counts().ready))
  await world.settle()
  expect(counts).toEqual([1])
})

it("reports the deliveries of all consumers in one late frame", async () => {
  const { consumer, fill, queue, world } = await start()
  const other = new TestConsumer()
  queue.consume(other, plainConsume)
  await world.settle()
  world.sentCount = 0
  for (let round = 0; round < 4; round++) await fill(1)
  expect([consumer.ids, other.ids]).toEqual([
    [0, 2],
    [1, 3]
  ])
  expect(world.sentCount).toBe(0)
  await world.settle(50)
  expect(world.sentCount).toBe(1)
})

it("reports deliveries in the frame of their acknowledgement, and not again", async () => {
  const { consumer, fill, queue, world } = await start()
  await fill(2)
  queue.ack(consumer.take(0))
  queue.ack(consumer.take(1))
  await world.settle()
  expect([world.sentCount, world.server.isBusy]).toEqual([1, false])
  await world.settle(50)
  expect(world.sentCount).toBe(1)
})

it.each([1, 2])("keeps a consumer with a prefetch of %i supplied for longer than its first credit lasts", async (prefetch) => {
  const { consumer, fill, queue, world } = await start({ prefetch })
  await fill(60, 40_000)
  for (let id = 0; id < 60; id++) {
    expect(consumer.ids).toHaveLength(Math.min(60, id + prefetch))
    queue.ack(consumer.take(id))
    await world.settle()
  }
})

it.each([
  [10_000, 8],
  [20, 300_000],
  [3, 2_000_000]
])("delivers %i messages of %i bytes to a consumer that has not acknowledged any", async (count, bodySize) => {
  const { consumer, fill } = await start()
  await fill(count, bodySize)
  expect(consumer.ids).toHaveLength(count)
})

it("passes on each change of a credit that the consumer limits", async () => {
  const limited = Object.assign(new TestConsumer(), { room: 10, creditLeft: (): number => limited.room })
  const { fill, subscription, world } = await start({}, limited)
  for (const room of [11, 2]) {
    limited.room = room
    subscription.resume()
    await world.settle()
  }
  await fill(5)
  expect([limited.ids, world.server.queue("one")?.counts().ready]).toEqual([[0, 1], 3])
})

it("settles the deliveries of a consumer without acknowledgements at once", async () => {
  const { fill, world } = await start({ noAck: true })
  await fill(2)
  expect(world.server.queue("one")?.counts()).toMatchObject({ ready: 0, unacknowledged: 0 })
})

it("leaves a cancelled consumer the deliveries that it had not reported yet", async () => {
  const { fill, subscription, world } = await start()
  await fill(2)
  subscription.cancel()
  await world.settle(50)
  expect(world.server.queue("one")?.counts()).toMatchObject({ ready: 0, unacknowledged: 2, consumers: 0 })
})
