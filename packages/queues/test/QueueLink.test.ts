/**
 * The end of a link that has many queues.
 */
import { expect, it, onTestFinished, vi } from "vitest"
import { RemoteQueue } from "../src/links/client/RemoteQueue.js"
import { LinkedWorld, manyRemotes } from "./LinkedWorld.js"
import { messageOf, plainConsume, TestConsumer } from "./QueueWorld.js"

it("tells idle queues of the end of a session in steps, and loses no work that arrives meanwhile", async () => {
  const world = new LinkedWorld()
  const queues = manyRemotes(world, 2500)
  await world.settle()
  const [published, consumed] = queues.slice(-2) as [RemoteQueue, RemoteQueue]
  const consumer = new TestConsumer()
  consumed.consume(consumer, plainConsume)
  await world.settle()
  const detached = vi.spyOn(RemoteQueue.prototype, "detached")
  onTestFinished(() => detached.mockRestore())
  world.cut()
  expect([detached.mock.calls.length, detached.mock.contexts[0] === consumed]).toEqual([1001, true])
  expect(queues.some(({ isAttached }) => isAttached)).toBe(false)
  published.publish(messageOf(1), world, 7)
  consumed.publish(messageOf(2), world, 8)
  await world.settle(1000)
  expect([world.accepted.toSorted(), consumer.ids]).toEqual([[7, 8], [2]])
  expect(queues.every(({ isAttached }) => isAttached)).toBe(true)
})

it("refuses the work of every queue once its link has stopped", async () => {
  const world = new LinkedWorld()
  const queues = manyRemotes(world, 300)
  await world.settle()
  world.link.stop()
  const settled = vi.fn()
  for (const queue of queues) queue.publish(messageOf(1), { settled }, 7)
  await world.settle()
  expect(settled.mock.calls).toEqual(queues.map(() => [7, false, undefined]))
})

it.each([
  [20_000, true],
  [31_000, false]
])("accepts a publish after a move of %i ms: %s", async (moveMs, isAccepted) => {
  const world = new LinkedWorld()
  const [queue] = manyRemotes(world, 1) as [RemoteQueue]
  await world.settle()
  world.isMoving = true
  world.isReachable = false
  world.cut()
  const settled = vi.fn()
  queue.publish(messageOf(1), { settled }, 7)
  await world.settle(moveMs)
  world.isReachable = true
  await world.settle(1000)
  expect(settled.mock.calls.map(([, answer]) => answer)).toEqual([isAccepted])
})
