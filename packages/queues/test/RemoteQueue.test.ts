import type { LinkedQueue } from "../src/links/client/QueueLink.js"
import { packedMessage } from "../src/messages/QueueMessage.js"
import type { RemoteQueue } from "../src/links/client/RemoteQueue.js"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { expect, it, vi } from "vitest"
import { LinkedWorld, manyRemotes } from "./LinkedWorld.js"
import { idOf, messageOf, plainConsume, TestConsumer } from "./QueueWorld.js"

it.each([1, 2, 3, 4, 5, 6, 7, 8])(
  "loses nothing, and keeps order and commits, whenever the link breaks: seed %i",
  async (seed) => {
    const random = new SeededRandom(seed)
    const world = new LinkedWorld()
    const queue = world.remote()
    const consumer = new TestConsumer()
    const committed = new Set<number>()
    const firsts: Array<number> = []
    const deliver = consumer.deliver.bind(consumer)
    consumer.deliver = (message, redelivered, delivery) => {
      expect(committed).not.toContain(idOf(message))
      if (!redelivered) firsts.push(idOf(message))
      deliver(message, redelivered, delivery)
    }
    let subscription = queue.consume(consumer, plainConsume)
    let count = 0
    for (let step = 0; step < 1500; step++) {
      const [held] = consumer.deliveryById.keys()
      if (random.chance(0.2)) queue.publish(messageOf(count), world, count++)
      if (held !== undefined && random.chance(0.3)) {
        const delivery = consumer.take(held)
        queue.ack(delivery)
        queue.whenSettled((is) => is && delivery.isLost !== true && committed.add(held))
      }
      if (random.chance(0.1)) {
        consumer.room = random.int(0, 10)
        subscription.resume()
      }
      if (random.chance(0.02)) {
        subscription.cancel()
        subscription = queue.consume(consumer, plainConsume)
      }
      if (random.chance(0.01)) world.cut()
      await world.step(random.int(0, 30))
    }
    consumer.room = Number.POSITIVE_INFINITY
    subscription.resume()
    await world.settle(1000)
    expect([...world.accepted, ...world.refused].sort((a, b) => a - b)).toEqual([...Array(count).keys()])
    expect(world.accepted.filter((id) => !consumer.ids.includes(id))).toEqual([])
    expect(firsts).toEqual([...new Set(firsts)].sort((a, b) => a - b))
    expect(Math.min(committed.size, world.refused.length)).toBeGreaterThan(0)
    expect(world.pressure.isHigh).toBe(false)
  }
)

it("sends a consumer no more than its credit, and drains", async () => {
  const world = new LinkedWorld()
  const queue = world.remote()
  const consumer = Object.assign(new TestConsumer(), { room: 2, creditLeft: (): number => consumer.room })
  const subscription = queue.consume(consumer, plainConsume)
  for (let id = 0; id < 5; id++) queue.publish(messageOf(id), undefined, 0)
  await world.settle()
  expect(world.server.queue("one")?.counts()).toMatchObject({ ready: 3, unacknowledged: 2 })
  const drained: Array<number> = []
  consumer.room = 10
  subscription.whenDrained?.(() => drained.push(...consumer.ids))
  await world.settle()
  expect(drained).toEqual([0, 1, 2, 3, 4])
})

it("carries a message of another format as it is", async () => {
  const world = new LinkedWorld()
  const queue = world.remote()
  const consumer = new TestConsumer()
  const facts = { format: 1, persistent: true, priority: 7, expirationMs: 9000 }
  queue.consume(consumer, plainConsume)
  queue.publish(packedMessage("é", "k", Buffer.of(1, 2), [Buffer.alloc(8, 3)], { ...facts, publishedAtMs: 0 }), undefined, 0)
  await world.settle()
  expect(consumer.messages).toMatchObject([{ ...facts, exchange: "é", properties: Buffer.of(1, 2), body: Buffer.alloc(8, 3) }])
})

it("refuses after a while out of reach, and keeps what nobody could be told of", async () => {
  const world = new LinkedWorld()
  world.isReachable = false
  const queue = world.remote()
  queue.publish(messageOf(1), world, 1)
  queue.publish(messageOf(2, { bodySize: 20_000 }), undefined, 0)
  await world.settle(9000)
  expect([world.refused, queue.fault, world.pressure.isHigh]).toEqual([[], undefined, true])
  await world.settle(2000)
  expect([world.refused, queue.fault]).toEqual([[1], "its shard group does not answer"])
  world.isReachable = true
  await world.settle(1000)
  expect([world.server.queue("one")?.counts().ready, queue.fault, world.pressure.isHigh]).toEqual([1, undefined, false])
})

it("keeps a dead letter and an auto-delete queue over a broken link", async () => {
  const world = new LinkedWorld()
  const queue = world.remote({ deadLetterExchange: "dead" }, { autoDelete: true })
  const consumer = new TestConsumer()
  const subscription = queue.consume(consumer, plainConsume)
  queue.publish(messageOf(1), undefined, 0)
  await world.settle()
  const route = world.onLetter
  world.onLetter = () => {}
  queue.reject(consumer.take(1))
  await world.settle()
  world.cut()
  world.onLetter = route
  for (let count = 0; count < 3; count++) await world.settle(1000)
  expect([world.letters.map(({ message }) => idOf(message)), world.endedQueues]).toEqual([[1, 1], []])
  subscription.cancel()
  await world.settle(20_000)
  expect(world.endedQueues).toEqual(["q"])
})

it.each([
  ["x-expires", { expiresMs: 60_000 }, false, 50_000],
  ["auto-delete", {}, true, 10_000]
])("does not end a queue with %s for the time that its virtual host was away", async (_, settings, autoDelete, keptMs) => {
  const world = new LinkedWorld()
  const subscription = world.remote(settings, { autoDelete }).consume(new TestConsumer(), plainConsume)
  await world.settle()
  world.isReachable = false
  world.cut()
  subscription.cancel()
  await world.settle(100_000)
  world.isReachable = true
  await world.settle(1000)
  await world.settle(keptMs)
  expect(world.endedQueues).toEqual([])
  await world.settle(20_000)
  expect(world.endedQueues).toEqual(["q"])
})

it("removes a queue by its id, or when a newer one takes its name", async () => {
  const world = new LinkedWorld()
  world.remote().publish(messageOf(1), undefined, 0)
  await world.settle()
  world.remote({}, {}, "two")
  await world.settle()
  world.server.remove("one")
  expect([world.removed, world.server.kept().length]).toEqual([["q with 1"], 1])
})

it("tells those who publish to it of its node's alarm, for as long as that and the link last", async () => {
  const world = new LinkedWorld()
  const queue = world.remote()
  const alarmAfterPublish = async () => {
    await world.settle(1000)
    queue.publish(messageOf(1), undefined, 0)
    return world.pressure.takeAlarmed()?.alarm
  }
  world.server.setAlarm("low on disk")
  expect(await alarmAfterPublish()).toBe("low on disk")
  world.cut()
  expect(world.pressure.alarm).toBeUndefined()
  expect(await alarmAfterPublish()).toBe("low on disk")
  world.server.setAlarm(undefined)
  expect(await alarmAfterPublish()).toBeUndefined()
})

it("settles what a consumer without acknowledgements has taken, and keeps the rest", async () => {
  const world = new LinkedWorld()
  const queue = world.remote()
  const consumer = Object.assign(new TestConsumer(), { room: 2 })
  const counts = () => world.server.queue("one")?.counts()
  const subscription = queue.consume(consumer, { ...plainConsume, noAck: true })
  for (let id = 0; id < 5; id++) queue.publish(messageOf(id), undefined, 0)
  await world.settle()
  expect(counts()).toMatchObject({ ready: 0, unacknowledged: 3 })
  world.cut()
  expect(counts()).toMatchObject({ ready: 3, unacknowledged: 0 })
  consumer.room = 1
  await world.settle(1000)
  subscription.cancel()
  await world.settle()
  expect([consumer.ids, counts()]).toMatchObject([[0, 1, 2], { ready: 2, unacknowledged: 0 }])
})

it("asks again for a queue's preparation if the link ends first", async () => {
  const world = new LinkedWorld()
  const answers: Array<boolean | undefined> = []
  world.link.call({ is: "prepare", tenant: "t", name: "q" }, 5000, (answer) => answers.push(answer?.isDone))
  world.cut()
  await world.settle(1000)
  expect(answers).toEqual([true])
})

it("keeps a transient queue without its virtual host while another node uses it, and refuses publishes afterwards", async () => {
  const world = new LinkedWorld()
  world.remote({}, { durable: false })
  await world.settle()
  const other = world.mirrored()
  other.publish(messageOf(1), world, 1)
  await world.settle()
  world.isReachable = false
  world.cut()
  await world.settle(70_000)
  other.publish(messageOf(2), world, 2)
  await world.settle()
  expect(world.removed).toEqual([])
  other.close("closed")
  await world.settle()
  await world.settle(70_000)
  world.mirrored().publish(messageOf(3), world, 3)
  await world.settle()
  await world.settle(11_000)
  expect([world.removed, world.accepted, world.refused]).toEqual([["q with 2"], [1, 2], [3]])
})

it("turns away those who waited for a stream whose topic somebody else has created meanwhile", async () => {
  const world = new LinkedWorld()
  world.foreignTopic = "q"
  const queue = world.remote()
  const consumer = new TestConsumer()
  queue.consume(consumer, plainConsume)
  queue.publish(messageOf(1), world, 1)
  await world.settle()
  queue.publish(messageOf(2), world, 2)
  await world.settle()
  expect([queue.foreignTopic, consumer.ended, consumer.ids]).toEqual(["q", ["deleted"], []])
  expect([world.refused, world.accepted]).toEqual([[1], [2]])
})

it("refuses by the rule of reject-publish-dlx only when the dead letter has arrived", async () => {
  const world = new LinkedWorld()
  const queue = world.remote({ overflow: "reject-publish-dlx", lengthMax: 0, deadLetterExchange: "dead" })
  const byRule: Array<boolean | undefined> = []
  const publish = () => {
    queue.publish(messageOf(1), { settled: (_, __, isByRule) => void byRule.push(isByRule) }, 0)
    return world.settle()
  }
  await publish()
  world.onLetter = ({ progress }, publisher, tag) => {
    if (progress !== undefined) progress.hasFailed = true
    publisher?.settled(tag, false)
  }
  await publish()
  world.onLetter = () => {}
  await publish()
  expect(byRule).toEqual([true, false])
  world.cut()
  expect(byRule).toEqual([true, false, false])
})

it("does not time out a stalled consumer that does not acknowledge", async () => {
  const world = new LinkedWorld()
  const queue = world.remote({ consumerTimeoutMs: 1000 })
  const consumer = Object.assign(new TestConsumer(), { room: 0 })
  const subscription = queue.consume(consumer, { ...plainConsume, noAck: true })
  queue.publish(messageOf(1), undefined, 0)
  await world.settle()
  await world.settle(5000)
  consumer.room = 1
  subscription.resume()
  await world.settle()
  expect([consumer.ended, consumer.ids]).toEqual([[], [1]])
})

it("tells a queue that its group cannot open from one that is out of reach", async () => {
  const world = new LinkedWorld()
  world.canOpen = false
  const queue = world.remote()
  await world.settle()
  await world.settle(11_000)
  expect(queue.fault).toBe("its shard group cannot open it")
  world.canOpen = true
  await world.settle(1000)
  expect([queue.isRefused, queue.isAttached]).toEqual([false, true])
})

it.each([
  { hasRival: false, expected: ["0", "1", "2"] },
  { hasRival: true, expected: ["1", "0 redelivered", "2"] }
])("marks a recalled message as redelivered only if a later one has overtaken it: $expected", async ({ expected, hasRival }) => {
  const world = new LinkedWorld()
  const queue = world.remote()
  const arrived: Array<string> = []
  const consumer = new TestConsumer()
  consumer.deliver = (message, isRedelivered) => void arrived.push(`${idOf(message)}${isRedelivered ? " redelivered" : ""}`)
  // The queue sends ahead to this consumer, which takes nothing.
  const stalled = queue.consume({ hasRoom: () => false, deliver: () => {}, cancelled: () => {} }, plainConsume)
  if (hasRival) queue.consume(consumer, plainConsume)
  await world.settle()
  for (const id of [0, 1, 2]) queue.publish(messageOf(id), world, id)
  await world.settle()
  stalled.cancel()
  if (!hasRival) queue.consume(consumer, plainConsume)
  await world.settle()
  expect(arrived).toEqual(expected)
})

it("gives back the message of a get that was in flight when its proxy closed", async () => {
  const world = new LinkedWorld()
  world.remote().publish(messageOf(1), undefined, 0)
  await world.settle()
  const other = world.mirrored()
  other.whenCurrent(() => {})
  await world.settle()
  const answers: Array<boolean> = []
  other.get(false, (message) => void answers.push(message !== undefined))
  other.close("closed")
  await world.settle()
  expect([answers, world.server.queue("one")?.counts()]).toMatchObject([[false], { ready: 1, unacknowledged: 0 }])
})

it("answers a publish whose dead letter was in flight when the queue was deleted", async () => {
  const world = new LinkedWorld()
  const queue = world.remote({ overflow: "reject-publish-dlx", lengthMax: 0, deadLetterExchange: "dead" })
  await world.settle()
  queue.publish(messageOf(1), world, 1)
  queue.remove()
  await world.settle()
  expect([world.letters, world.refused]).toEqual([[], [1]])
})

it.each([
  { isCancelled: false, isLate: true },
  { isCancelled: true, isLate: true },
  { isCancelled: true, isLate: false }
])(
  "knows by the time of the confirmation whether an acknowledgement came after the timeout: %o",
  async ({ isCancelled, isLate }) => {
    const world = new LinkedWorld()
    const queue = world.remote({ consumerTimeoutMs: 1000 })
    const consumer = new TestConsumer()
    const subscription = queue.consume(consumer, plainConsume)
    queue.publish(messageOf(1), undefined, 0)
    await world.settle()
    if (isCancelled) subscription.cancel()
    await world.settle()
    // The notice of the timeout and the acknowledgement cross on the link.
    world.time.advance(isLate ? 1000 : 0)
    world.time.endTick()
    const delivery = consumer.take(1)
    const losses = [delivery.isLost]
    queue.ack(delivery)
    queue.whenSettled(() => void losses.push(delivery.isLost))
    await world.settle()
    expect(losses).toEqual([false, isLate])
    expect(world.server.queue("one")?.counts()).toMatchObject({ ready: isLate ? 1 : 0, unacknowledged: 0 })
    expect(world.link.session?.formerConsumers.size).toBe(0)
  }
)

it("does not overwrite a large message that the link has not carried yet", async () => {
  const world = new LinkedWorld()
  const queue = world.remote()
  const consumer = new TestConsumer()
  queue.consume(consumer, plainConsume)
  await world.settle()
  for (const [id, bodySize] of [600_000, 600_000, 400_000, 400_000, 8].entries())
    queue.publish(messageOf(id, { bodySize }), undefined, 0)
  await world.settle()
  expect(consumer.ids).toEqual([0, 1, 2, 3, 4])
})

it("an auto-delete queue whose last consumer is lost waits for a client that has just declared it", async () => {
  const world = new LinkedWorld()
  const ended = vi.spyOn(world, "ended")
  const queue = world.remote({}, { autoDelete: true })
  const subscription = queue.consume(new TestConsumer(), plainConsume)
  await world.settle()
  queue.touch(true)
  subscription.cancel(true)
  await world.settle()
  await world.settle(4000)
  expect(ended).not.toHaveBeenCalled()
  await world.settle(1000)
  expect(ended).toHaveBeenCalled()
})

it("confirmed counts wait for a proof by the queue's own shard group", async () => {
  const world = new LinkedWorld()
  const [queue, confirmed] = [world.remote(), vi.fn()]
  queue.whenConfirmed(confirmed)
  await world.settle()
  expect(confirmed).not.toHaveBeenCalled()
  world.proofs.shift()?.()
  await world.settle()
  expect(confirmed).toHaveBeenCalledOnce()
})

it("attaches very many queues a few at a time, and first the one that a client uses", async () => {
  const world = new LinkedWorld()
  const queues = manyRemotes(world, 3000)
  const last = queues.at(-1) as RemoteQueue
  let attachedBefore = 0
  last.publish(messageOf(1), { settled: () => (attachedBefore = queues.filter(({ isAttached }) => isAttached).length) }, 1)
  await world.settle()
  expect(attachedBefore).toBeGreaterThan(0)
  expect(attachedBefore).toBeLessThan(1000)
  expect(queues.every(({ fault, isAttached }) => isAttached && fault === undefined)).toBe(true)

  // The counts of all of them take several answers.
  for (const queue of queues) queue.publish(messageOf(2), undefined, 0)
  await world.settle()
  const refreshed = vi.fn(() => queues.reduce((sum, queue) => sum + queue.counts().ready, 0))
  world.link.refresh(refreshed)
  world.link.refresh(refreshed)
  await world.settle()
  expect(refreshed.mock.results.map(({ value }) => value)).toEqual([3001, 3001])

  world.isReachable = false
  world.cut()
  await world.settle(11_000)
  expect(new Set(queues.map(({ fault }) => fault))).toEqual(new Set(["its shard group does not answer"]))
  world.isReachable = true
  await world.settle(1000)
  expect(queues.every(({ isAttached }) => isAttached)).toBe(true)
})

it("gets to the queues behind those that cannot be opened", async () => {
  const world = new LinkedWorld()
  world.canOpen = false
  const queues = manyRemotes(world, 300)
  for (let round = 0; round < 4; round++) await world.settle(11_000)
  expect(new Set(queues.map(({ fault }) => fault))).toEqual(new Set(["its shard group cannot open it"]))
})

it("attaches only the first thousand queues and the used ones while their virtual host is restored", async () => {
  const world = new LinkedWorld()
  world.isRestoring = true
  const queues = manyRemotes(world, 1500)
  const stream = world.remote({}, { name: "stream", kind: "stream" }, "stream")
  const attachedCount = () => queues.filter(({ isAttached }) => isAttached).length
  // A policy configures the queues before the restore has ended.
  for (const queue of queues) queue.configure(queue.settings)
  queues[1200]?.publish(messageOf(1), world, 7)
  await world.settle()
  await world.settle(1000)
  expect([attachedCount(), stream.isAttached, world.accepted]).toEqual([1001, true, [7]])
  expect(queues[1300]?.fault).toBe("its shard group has not opened it yet")

  queues[1400]?.close("deleted")
  world.isRestoring = false
  for (const queue of queues) queue.configure(queue.settings)
  await world.settle()
  expect(attachedCount()).toBe(1499)
})

it("begins to attach only a few waiting queues in each turn, so that clients are served between them", () => {
  const { link, time } = new LinkedWorld()
  const turnOfEach: Array<number> = []
  let turn = 0
  const idleQueue = (): LinkedQueue => ({
    isAttached: false,
    isResumable: false,
    isOverdue: false,
    resume: () => {},
    attach: () => {},
    detached: () => {},
    takeTurn: () => void turnOfEach.push(turn),
    review: () => {},
    stated: () => {},
    notice: () => {}
  })
  const first = Array.from({ length: 256 }, idleQueue)
  for (const queue of first) link.want(queue)
  for (let count = 0; count < 500; count++) expect(link.hasRoomFor(idleQueue())).toBe(false)
  const countTurns = (): void => {
    if (++turn < 100) time.afterTick(countTurns)
  }
  time.afterTick(countTurns)
  for (const queue of first) link.satisfied(queue)
  time.endTick()
  expect(turnOfEach.length).toBe(500)
  expect(new Set(turnOfEach).size).toBe(Math.ceil(500 / 32))
})
