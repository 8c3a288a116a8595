import { expect, it, onTestFinished } from "vitest"
import { messageOf, QueueWorld } from "./QueueWorld.js"

const dayMs = 86_400_000

const guardedWorld = () => {
  const world = new QueueWorld()
  onTestFinished(world.time.distrustJumps())
  const pass = (ms: number) => {
    world.time.advance(ms)
    world.time.endTick()
  }
  return { pass, world }
}

it("a jump of the clock expires neither a message nor a queue early", () => {
  const { pass, world } = guardedWorld()
  const queue = world.queue({ deadLetterExchange: "x", messageTtlMs: 60_000, expiresMs: 120_000 })
  queue.publish(messageOf(1), undefined, 0)
  pass(0)
  world.time.setClock(8 * dayMs)
  queue.wake()
  pass(30_000)
  pass(29_000)
  expect([world.letters.length, world.endedQueues]).toEqual([0, []])
  pass(2_000)
  expect([world.letters.length, world.endedQueues]).toEqual([1, []])
  pass(61_000)
  expect(world.endedQueues).toEqual(["q"])
})

it("a message that arrives after a jump expires on time", () => {
  const { pass, world } = guardedWorld()
  world.time.setClock(8 * dayMs)
  world.queue({ deadLetterExchange: "x", messageTtlMs: 1_000 }).publish(messageOf(1), undefined, 0)
  pass(0)
  pass(1_000)
  expect(world.letters).toHaveLength(1)
})

it("messages that were stamped by a clock far ahead expire together once the clock is corrected", () => {
  const { pass, world } = guardedWorld()
  const queue = world.queue({ deadLetterExchange: "x", messageTtlMs: 60_000 })
  world.time.setClock(8 * dayMs)
  for (const number of [1, 2]) queue.publish(messageOf(number), undefined, 0)
  pass(0)
  world.time.setClock(-8 * dayMs)
  queue.publish(messageOf(3), undefined, 0)
  pass(0)
  pass(59_000)
  expect(world.letters).toHaveLength(0)
  pass(2_000)
  expect(world.letters).toHaveLength(3)
})
