/**
 * Queues that are opened on demand, on a store that answers when the test says so.
 */
import { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import { expect, it, onTestFinished, vi } from "vitest"
import { DeferredQueues } from "../src/opening/DeferredQueues.js"
import { QueueMemory } from "../src/scheduling/QueueMemory.js"
import { MessageQueue } from "../src/MessageQueue.js"
import type { Queue } from "../src/Queue.js"
import { plainSettings } from "../src/QueueSettings.js"
import { noStorage } from "../src/QueueStorage.js"
import { LinkedWorld } from "./LinkedWorld.js"
import { messageOf, plainConsume, plainFormats, TestConsumer } from "./QueueWorld.js"

/** Each queue opens with one message. */
const start = () => {
  const world = new LinkedWorld()
  const opening: Array<() => void> = []
  const ended: Array<string> = []
  const host = { isRestoring: false, deadLetter: () => {}, ended: ({ name }: Queue) => void ended.push(name) }
  const deferred = new DeferredQueues({
    time: world.time,
    pressure: world.pressure.branch(),
    run: (effect) => void Effect.runFork(effect),
    open: (_, declaration, its) =>
      Effect.callback<Queue>((resume) => {
        opening.push(() => {
          const queue = new MessageQueue(declaration, its, world.turns, new QueueMemory(), noStorage, plainFormats)
          queue.publish(messageOf(0), undefined, 0)
          resume(Effect.succeed(queue))
        })
      }),
    discard: () => Effect.void
  })
  onTestFinished(() => Effect.runPromise(deferred.close))
  const add = (name: string, autoDelete = false) =>
    deferred.add("t", { name, kind: "classic", durable: true, autoDelete, settings: plainSettings }, host)
  const until = (condition: () => boolean) =>
    vi.waitUntil(
      async () => {
        await world.settle()
        return condition()
      },
      { interval: 1, timeout: 10_000 }
    )
  const answerUntil = (condition: () => boolean) =>
    until(() => {
      for (const open of opening.splice(0)) open()
      return condition()
    })
  return { add, answerUntil, ended, host, opening, until, world }
}

it("reports neither counts nor a drained consumer before a slow store has opened the queue", async () => {
  const { add, answerUntil, world } = start()
  const [counted, drained, consumer] = [add("counted"), add("drained"), new TestConsumer()]
  const answers: Array<number> = []
  counted.whenCurrent?.(() => answers.push(counted.counts().ready))
  drained.consume(consumer, plainConsume)?.whenDrained?.(() => answers.push(consumer.ids.length))
  await world.settle(3000)
  await answerUntil(() => answers.length === 2)
  expect(answers).toEqual([1, 1])
})

it("keeps a large fan-out for all its queues, and refuses more only when they do not open", async () => {
  const { add, answerUntil, world } = start()
  const queues = Array.from({ length: 40 }, (_, at) => add(`q${at}`))
  const message = messageOf(1, { bodySize: 10_000 })
  for (const queue of queues) queue.publish(message, undefined, 0)
  await world.settle(9000)
  const settled = vi.fn()
  queues[0]?.publish(message, { settled }, 7)
  await answerUntil(() => queues.every(({ fault }) => fault === undefined))
  expect(queues.map((queue) => queue.counts().ready)).toEqual(queues.map(() => 2))
  expect(settled.mock.calls).toEqual([[7, false]])
})

it("ends an auto-delete queue whose consumer has left before it was open", async () => {
  const { add, answerUntil, ended } = start()
  add("q", true).consume(new TestConsumer(), plainConsume)?.cancel()
  await answerUntil(() => ended.length > 0)
  expect(ended[0]).toBe("q")
})

it("opens a queue that another shard group purges", async () => {
  const { add, answerUntil, world } = start()
  world.given = add("q")
  const counts: Array<number | undefined> = []
  world.remote().purgeThen((count) => counts.push(count))
  await answerUntil(() => counts.length > 0)
  expect(counts).toEqual([1])
})

it("gives a slow store only some queues at a time in the background, and a client's queue at once", async () => {
  const { add, answerUntil, opening, until, world } = start()
  const queues = Array.from({ length: 600 }, (_, at) => add(`q${at}`))
  await world.settle(100)
  await world.settle(100)
  await until(() => opening.length >= 250)
  await world.settle()
  expect(opening.length).toBe(250)
  queues[599]?.whenCurrent?.(() => {})
  await until(() => opening.length === 251)
  await answerUntil(() => queues.every(({ fault }) => fault === undefined))
})

it("opens only wanted queues during the restore of their virtual host, and the others afterwards", async () => {
  const { add, answerUntil, host, opening, until, world } = start()
  host.isRestoring = true
  const [idle, wanted, deleted] = [add("idle"), add("wanted"), add("deleted")]
  // A policy configures the queues before the restore has ended.
  idle.configure(plainSettings)
  await Effect.runPromise(deleted.remove().done)
  wanted.publish(messageOf(1), undefined, 0)
  for (let round = 0; round < 5; round++) await world.settle(100)
  await until(() => opening.length > 0)
  expect(opening.length).toBe(1)

  host.isRestoring = false
  for (const queue of [idle, wanted, deleted]) queue.configure(plainSettings)
  for (let round = 0; round < 5; round++) await world.settle(100)
  await until(() => opening.length > 1)
  expect(opening.length).toBe(2)
  await answerUntil(() => idle.fault === undefined && wanted.fault === undefined)
  expect([idle.counts().ready, wanted.counts().ready]).toEqual([1, 2])
})

it("lets the background wait longer after the restore of very many queues, but not a client", async () => {
  const { add, host, opening, until, world } = start()
  host.isRestoring = true
  const queues = Array.from({ length: 50_000 }, (_, at) => add(`q${at}`))
  host.isRestoring = false
  for (const queue of queues) queue.configure(queue.settings)
  for (let waitedMs = 0; waitedMs < 400; waitedMs += 100) await world.settle(100)
  queues[7]?.whenCurrent?.(() => {})
  await until(() => opening.length > 0)
  expect(opening.length).toBe(1)
  for (let waitedMs = 0; waitedMs < 1000; waitedMs += 100) await world.settle(100)
  await until(() => opening.length > 1)
})

it("slows the background down while all queues fail, and logs their error once", async () => {
  const { pressure, time } = new LinkedWorld()
  const tried = new Set<string>()
  const lines: Array<unknown> = []
  const logger = Logger.layer([Logger.make(({ message }) => lines.push(message))])
  const deferred = new DeferredQueues({
    time,
    pressure,
    run: (effect) => void Effect.runFork(Effect.provide(effect, logger)),
    open: (_, { name }) => {
      tried.add(name)
      return Effect.fail(new StorageError({ reason: "closed", message: "the shard is no longer served by this node" }))
    },
    discard: () => Effect.void
  })
  onTestFinished(() => Effect.runPromise(deferred.close))
  const host = { deadLetter: () => {}, ended: () => {} }
  for (let at = 0; at < 400; at++)
    deferred.add("t", { name: `q${at}`, kind: "classic", durable: true, autoDelete: false, settings: plainSettings }, host)
  const pass = async (ms: number) => {
    time.advance(ms)
    for (let tick = 0; tick < 50; tick++) {
      time.endTick()
      await new Promise(setImmediate)
    }
  }
  await pass(100)
  await pass(100)
  expect(tried.size).toBeGreaterThan(0)
  expect(tried.size).toBeLessThanOrEqual(250)
  while (tried.size < 400) await pass(100)
  expect(lines.length).toBe(1)
})
