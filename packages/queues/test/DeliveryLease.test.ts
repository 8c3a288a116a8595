/**
 * Deliveries on a node that may have lost its queues to another.
 */
import { expect, it } from "vitest"
import type { QueueSettings } from "../src/QueueSettings.js"
import { messageOf, plainConsume, QueueWorld, TestConsumer } from "./QueueWorld.js"

const make = (settings: Partial<QueueSettings> = {}) => {
  const world = new QueueWorld()
  const waiters = new Set<{ wake(): void }>()
  let isAllowed = false
  world.turns.lease = { allows: (waiter) => isAllowed || !waiters.add(waiter) }
  const queue = world.queue(settings)
  const pass = (ms: number) => {
    for (let passed = 0; passed <= ms; passed += 50) {
      world.time.advance(Math.min(ms, 50))
      world.time.endTick()
    }
  }
  const publish = (id: number) => {
    queue.publish(messageOf(id), undefined, id)
    pass(0)
  }
  const allow = () => {
    isAllowed = true
    for (const waiter of waiters) waiter.wake()
    pass(0)
  }
  return { allow, pass, publish, queue }
}

it.each([true, false])("a get waits for the lease, whether or not the queue has a message (%s)", (hasMessage) => {
  const { allow, pass, publish, queue } = make()
  if (hasMessage) publish(1)
  const answers: Array<boolean> = []
  queue.get(true, (message) => void answers.push(message !== undefined))
  pass(800)
  expect(answers).toEqual([])
  allow()
  expect(answers).toEqual([hasMessage])
})

it.each([{}, { messageTtlMs: 0 }, { lengthMax: 1 }])("a queue with %o holds back all that waits for the lease", (settings) => {
  const { allow, pass, publish, queue } = make(settings)
  const consumer = new TestConsumer()
  queue.consume(consumer, plainConsume)
  for (const id of [1, 2, 3]) publish(id)
  pass(300)
  expect(consumer.ids).toEqual([])
  allow()
  expect(consumer.ids).toEqual([1, 2, 3])
})
