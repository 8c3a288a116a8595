import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { describe, expect, it } from "vitest"
import { type Item, QueueModel } from "./QueueModel.js"
import { idOf, messageOf, plainConsume, QueueWorld, TestConsumer } from "./QueueWorld.js"

const seeds = 60
const steps = 120

const run = (seed: number): void => {
  const random = new SeededRandom(seed)
  const world = new QueueWorld()
  const refuses = random.chance(0.3)
  const lengthMax = random.chance(0.5) ? random.int(1, 6) : Number.POSITIVE_INFINITY
  const priorityMax = random.chance(0.5) ? 3 : 0
  const queue = world.queue({
    overflow: refuses ? "reject-publish" : "drop-head",
    lengthMax,
    priorityMax,
    deadLetterExchange: "dead",
    messageTtlMs: random.chance(0.3) ? random.int(0, 40 - 1) : undefined
  })
  const model = new QueueModel(lengthMax, refuses)
  const consumer = new TestConsumer()
  consumer.room = 0
  const subscription = queue.consume(consumer, plainConsume)
  world.time.endTick()
  const expectedRefusals: Array<number> = []
  let nextId = 1

  for (let step = 0; step < steps; step++) {
    let room = 0
    const held = [...model.held.keys()]
    const id = held[random.int(0, Math.max(0, held.length - 1))]
    switch (random.int(0, 7 - 1)) {
      case 0:
      case 1:
      case 2: {
        const priority = random.int(0, 5 - 1) - 1
        const ttl = random.chance(0.4) ? random.int(0, 50 - 1) : -1
        queue.publish(messageOf(nextId, { priority, expirationMs: ttl }), world, nextId)
        const ttls = [ttl === -1 ? Number.POSITIVE_INFINITY : ttl, queue.settings.messageTtlMs ?? Number.POSITIVE_INFINITY]
        const item: Item = {
          id: nextId,
          priority: Math.max(0, Math.min(priority, priorityMax)),
          expiresAtMs: world.time.nowMs() + Math.min(...ttls),
          isFresh: true,
          deliveries: 0
        }
        // What has expired by now leaves before the queue is full.
        model.turn(world.time.nowMs(), 0)
        if (refuses && model.ready.length >= lengthMax) expectedRefusals.push(nextId)
        else model.add(item)
        nextId++
        break
      }
      case 3:
        room = random.int(0, 4 - 1)
        consumer.room = room
        subscription?.resume()
        break
      case 4:
        if (id === undefined) break
        queue.ack(consumer.take(id))
        model.held.delete(id)
        break
      case 5:
        if (id === undefined) break
        queue.release(consumer.take(id), false)
        model.add(model.held.get(id) as Item)
        model.held.delete(id)
        break
      default:
        world.time.advance(random.int(0, 20 - 1))
    }
    const before = consumer.ids.length
    world.time.endTick()
    const given = model.turn(world.time.nowMs(), room)
    consumer.room = 0
    expect(consumer.ids.slice(before)).toEqual(given)
    for (const one of given) {
      const item = model.held.get(one) as Item
      expect(consumer.redelivered.includes(one)).toBe(item.deliveries > 0)
      item.deliveries++
    }
    expect(queue.counts()).toMatchObject({ ready: model.ready.length, unacknowledged: model.held.size })
  }
  expect(world.refused).toEqual(expectedRefusals)
  expect(world.accepted.length + world.refused.length).toBe(nextId - 1)
  const reasons = world.letters.map(({ message }) => `${idOf(message)} ${world.reasonOf(message)}`)
  expect(reasons).toEqual(model.dead)
}

describe("a queue beside a sorted list", () => {
  it(`gives out, counts, expires and drops the same under ${seeds} runs of random commands`, () => {
    for (let seed = 1; seed <= seeds; seed++) {
      try {
        run(seed)
      } catch (cause) {
        throw new Error(`seed ${seed}: ${(cause as Error).message}`, { cause })
      }
    }
  })
})
