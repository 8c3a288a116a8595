/**
 * Consumer timeouts at each step of a commit.
 */
import { Gathering } from "@effectmq/queues/publishing/Gathering"
import type { Delivery, Publisher } from "@effectmq/queues/Queue"
import { expect, it } from "vitest"
import { ChannelConsumer } from "../src/amqp091/ChannelConsumer.js"
import { Transaction } from "../src/amqp091/Transaction.js"
import { Unacked } from "../src/amqp091/Unacked.js"
import { messageOf, plainConsume, QueueWorld, TestConsumer } from "./QueueWorld.js"

/** A transaction has acknowledged two messages and published a third. Each step of its commit takes a turn. */
const make = (answer: (publisher: Publisher) => void = (publisher) => publisher.settled(0, true)) => {
  const world = new QueueWorld()
  const queue = world.queue({ consumerTimeoutMs: 1000 })
  const steps: Array<() => void> = []
  const publish = (_exchange: unknown, _message: unknown, _hasHeaders: boolean, publisher: Publisher) => {
    steps.push(() => answer(publisher))
    return 1
  }
  const unacked = new Unacked()
  const channel = {
    id: 1,
    unacked,
    lastDeliveryTag: 0,
    rights: {},
    host: { router: { publish } },
    connection: {
      budget: { charge: () => true, memory: { give: () => {} } },
      intake: { later: (step: () => void) => steps.push(step) },
      context: { options: { transactionBytesMax: 10_000 }, counters: { delivered: 0 } },
      takeMemory: () => {},
      deliver: () => {}
    },
    hasRoom: () => true,
    traceDelivery: () => {},
    consumerCancelled: () => {}
  }
  queue.consume(new ChannelConsumer(channel as never, "slow", queue), plainConsume)
  for (const id of [1, 2]) queue.publish(messageOf(id), undefined, 0)
  world.time.endTick()
  const transaction = new Transaction(channel as never)
  unacked.takeUpTo(0, (delivery, holder, tag) => transaction.settle(tag, delivery, holder, "ack"))
  transaction.publish({ name: "results" } as never, messageOf(3), false, false)
  const next = new TestConsumer()
  queue.consume(next, plainConsume)
  const timeOut = () => {
    world.time.advance(1000)
    world.time.endTick()
    world.time.endTick()
  }
  return { next, queue, steps, timeOut, transaction, unacked }
}

it.each([
  { stepCount: 0, again: [1, 2] },
  { stepCount: 1, again: [1, 2] },
  { stepCount: 2, again: [2] },
  { stepCount: 3, again: [] }
])("a commit fails exactly if a timeout after $stepCount steps has redelivered a message", async ({ again, stepCount }) => {
  const { next, queue, steps, timeOut, transaction } = make()
  const isCommitted = new Promise((resolve) => transaction.commit((error) => resolve(error === undefined)))
  for (let count = 0; count < stepCount; count++) steps.shift()?.()
  timeOut()
  while (steps.length > 0) steps.shift()?.()
  expect([await isCommitted, next.ids]).toEqual([again.length === 0, again])
  expect(queue.counts()).toMatchObject({ ready: 0, unacknowledged: again.length })
})

it.each([
  { cause: "a timeout before it", isOutcomeUnknown: false },
  { cause: "a full queue", isOutcomeUnknown: false },
  { cause: "a lost link", isOutcomeUnknown: true },
  { cause: "a timeout during it", isOutcomeUnknown: true }
])("a commit that fails by $cause has an unknown outcome: $isOutcomeUnknown", async ({ cause, isOutcomeUnknown }) => {
  const { steps, timeOut, transaction } = make((publisher) =>
    new Gathering(1, publisher, 0).settled(0, cause.startsWith("a timeout"), cause === "a full queue")
  )
  if (cause === "a timeout before it") timeOut()
  const outcome = new Promise((resolve) => transaction.commit((error, isUnknown) => resolve([error?.codeName, isUnknown])))
  if (cause === "a timeout during it") timeOut()
  while (steps.length > 0) steps.shift()?.()
  expect(await outcome).toEqual(["preconditionFailed", isOutcomeUnknown])
})

it("a rollback after a timeout returns tags that do not settle the next consumer's deliveries", () => {
  const { queue, timeOut, transaction, unacked } = make()
  timeOut()
  transaction.rollback()
  expect([unacked.size, unacked.consumed]).toEqual([2, 0])
  unacked.takeUpTo(0, (delivery: Delivery) => queue.ack(delivery))
  expect(queue.counts().unacknowledged).toBe(2)
})
