/**
 * Deliveries on a node that may have lost its queues to another.
 */
import { StorageError } from "@effectmq/storage/StorageError"
import { expect, it } from "vitest"
import { OwnerLease } from "../src/internal/OwnerLease.js"
import type { QueueSettings } from "../src/QueueSettings.js"
import { messageOf, plainConsume, QueueWorld, TestConsumer } from "./QueueWorld.js"

const make = (settings: Partial<QueueSettings> = {}) => {
  const world = new QueueWorld()
  const node = {
    isCutOff: false,
    isReplicated: false,
    pausedMs: 0,
    writes: [] as Array<(error: StorageError | undefined) => void>
  }
  const { time } = world
  world.turns.lease = new OwnerLease({
    time: {
      nowMs: () => time.nowMs(),
      uptimeMs: () => time.uptimeMs() + node.pausedMs,
      afterTick: (task) => time.afterTick(task),
      after: (delayMs, task) => time.after(delayMs, task)
    },
    isCutOff: () => node.isCutOff,
    isReplicated: () => node.isReplicated,
    write: (done) => void node.writes.push(done)
  })
  const queue = world.queue(settings)
  const consumer = new TestConsumer()
  const pass = (ms: number) => {
    for (let passed = 0; passed <= ms; passed += 50) {
      time.advance(Math.min(ms, 50))
      time.endTick()
    }
  }
  const publish = (id: number) => {
    queue.publish(messageOf(id), undefined, id)
    pass(0)
  }
  return { consumer, node, pass, publish, queue }
}

it("a node that hears its leader delivers without a write", () => {
  const { consumer, node, pass, publish, queue } = make()
  queue.consume(consumer, plainConsume)
  pass(5000)
  publish(1)
  expect([consumer.ids, node.writes]).toEqual([[1], []])
})

it("a node that is cut off delivers only just after a write that was committed, or that its own disk refused", () => {
  const { consumer, node, pass, publish, queue } = make()
  queue.consume(consumer, plainConsume)
  node.isCutOff = true
  pass(500)
  publish(1)
  node.writes.shift()?.(new StorageError({ reason: "io", message: "no majority" }))
  pass(800)
  expect([consumer.ids, node.writes.length]).toEqual([[], 1])
  node.writes.shift()?.(undefined)
  pass(500)
  publish(2)
  expect(consumer.ids).toEqual([1])
  node.writes.shift()?.(new StorageError({ reason: "full", message: "the disk is full", isDeviceFault: true }))
  pass(0)
  expect(consumer.ids).toEqual([1, 2])
})

it.each([
  ["full", "too many bytes wait for a quorum of replicas"],
  ["fenced", "another node has taken the shard over"]
] as const)("a refusal that is not of its own disk allows no delivery: %s", (reason, message) => {
  const { consumer, node, pass, publish, queue } = make()
  queue.consume(consumer, plainConsume)
  node.isCutOff = true
  pass(500)
  publish(1)
  node.writes.shift()?.(new StorageError({ reason, message }))
  pass(800)
  expect([consumer.ids, node.writes.length]).toEqual([[], 1])
})

it("a full disk allows no delivery if other replicas can take the queue over", () => {
  const { consumer, node, pass, publish, queue } = make()
  queue.consume(consumer, plainConsume)
  node.isCutOff = node.isReplicated = true
  pass(500)
  publish(1)
  node.writes.shift()?.(new StorageError({ reason: "full", message: "the disk is full", isDeviceFault: true }))
  pass(800)
  expect(consumer.ids).toEqual([])
  node.isCutOff = false
  pass(1500)
  expect(consumer.ids).toEqual([1])
})

it("a late answer to a write allows no delivery, but a group that is only slow still delivers", () => {
  const { consumer, node, pass, publish, queue } = make()
  queue.consume(consumer, plainConsume)
  node.isCutOff = true
  pass(500)
  publish(1)
  pass(5000)
  expect([consumer.ids, node.writes.length]).toEqual([[], 1])
  node.writes.shift()?.(undefined)
  pass(5000)
  expect([consumer.ids, node.writes.length]).toEqual([[], 1])
  node.writes.shift()?.(undefined)
  pass(0)
  expect(consumer.ids).toEqual([1])
})

it("after a pause, a get waits until the news of a failover has had time to arrive", () => {
  const { node, pass, publish, queue } = make()
  publish(1)
  node.pausedMs = 10_000
  const answers: Array<boolean> = []
  queue.get(true, (message) => void answers.push(message !== undefined))
  pass(800)
  expect(answers).toEqual([])
  pass(1000)
  expect(answers).toEqual([true])
})

it.each([{ messageTtlMs: 0 }, { lengthMax: 1 }])("a queue with %o drops nothing that waits only for the lease", (settings) => {
  const { consumer, node, pass, publish, queue } = make(settings)
  queue.consume(consumer, plainConsume)
  node.isCutOff = true
  pass(500)
  for (const id of [1, 2, 3]) publish(id)
  pass(300)
  node.writes.shift()?.(undefined)
  pass(0)
  expect(consumer.ids).toEqual([1, 2, 3])
})
