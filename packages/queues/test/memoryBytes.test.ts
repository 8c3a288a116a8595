import { expect, it } from "vitest"
import { messageOf, plainConsume, QueueWorld, TestConsumer } from "./QueueWorld.js"

it("a queue reports the memory of its waiting and unacknowledged messages, until they are settled", () => {
  const world = new QueueWorld()
  const [queue, consumer] = [world.queue(), new TestConsumer()]
  const message = messageOf(1)
  queue.publish(message, undefined, 0)
  expect(queue.memoryBytes).toBeGreaterThanOrEqual(message.body.length)
  queue.consume(consumer, plainConsume)
  world.time.endTurn()
  expect([consumer.ids, queue.memoryBytes]).toEqual([[1], message.body.length])
  queue.ack(consumer.take(1))
  expect(queue.memoryBytes).toBe(0)
})
