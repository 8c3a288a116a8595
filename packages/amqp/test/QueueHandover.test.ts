import type { Publisher, Queue } from "@effectmq/queues/Queue"
import { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import { processScheduler, Scheduler } from "@effectmq/runtime/scheduler/Scheduler"
import { expect, it, vi } from "vitest"
import type { AmqpMessage } from "../src/messages/AmqpMessage.js"
import { QueueHandover } from "../src/topics/QueueHandover.js"
import { messageOf, QueueWorld } from "./QueueWorld.js"

const queueOf = (name: string) => {
  const given: Array<{ readonly number: number; settle(isAccepted: boolean): void }> = []
  const publish = (message: AmqpMessage, publisher: Publisher, tag: number) =>
    given.push({ number: message.bodySize, settle: (isAccepted) => publisher.settled(tag, isAccepted) })
  return { given, numbers: () => given.map(({ number }) => number), queue: { name, publish } as unknown as Queue }
}

it("keeps a queue's later messages behind those that it failed to store, and lets other queues go on", () => {
  const timers: Array<() => void> = []
  const after = (_: number, task: () => void) => {
    timers.push(task)
    return () => {}
  }
  const [failing, healthy] = [queueOf("failing"), queueOf("healthy")]
  const handover = new QueueHandover(
    { nowMs: () => 0, uptimeMs: () => 0, afterTick: () => {}, after },
    () => failing.queue,
    () => false
  )
  const deliver = (number: number) =>
    handover.deliver({ bodySize: number } as AmqpMessage, [failing.queue, healthy.queue], { settled: () => {} })

  deliver(1)
  deliver(2)
  failing.given.shift()?.settle(false)
  deliver(3)
  failing.given.shift()?.settle(false)
  expect([failing.numbers(), healthy.numbers()]).toEqual([[], [1, 2, 3]])

  timers.shift()?.()
  deliver(4)
  expect(failing.numbers()).toEqual([1, 2, 3, 4])
})

it("does not give a message that a deleted queue failed to store to the next queue of its name", () => {
  const { time } = new QueueWorld()
  const [deleted, successor] = [queueOf("q"), queueOf("q")]
  const outcomes: Array<boolean> = []
  const handover = new QueueHandover(
    time,
    () => successor.queue,
    () => false
  )
  handover.deliver({ bodySize: 1 } as AmqpMessage, [deleted.queue], { settled: (_, isAccepted) => outcomes.push(isAccepted) })
  deleted.given.shift()?.settle(false)
  time.advance(1000)
  expect([successor.numbers(), outcomes]).toEqual([[], [true]])
})

/** Delivers 20 messages to all the queues, and lets no tick end. */
const deliverInOneTick = (queues: ReadonlyArray<Queue>, uptimeMs = () => 0): void => {
  const scheduler = vi.spyOn(processScheduler, "current").mockReturnValue(new Scheduler({ whenTaskEnds: () => {} }))
  const clock = vi.spyOn(performance, "now").mockImplementation(uptimeMs)
  const time = { nowMs: () => 0, uptimeMs: () => 0, afterTick: () => {}, after: () => () => {} }
  const handover = new QueueHandover(
    time,
    () => undefined,
    () => false
  )
  for (let id = 0; id < 20; id++) handover.deliver(messageOf(id), queues, { settled: () => {} })
  for (const spy of [scheduler, clock]) spy.mockRestore()
}

it("counts the creation of lanes as work, so the first message to many queues takes more than one tick", () => {
  const world = new QueueWorld()
  const queues = Array.from({ length: 1000 }, () => world.queue())
  deliverInOneTick(queues)
  expect(queues.reduce((sum, queue) => sum + queue.counts().ready, 0)).toBe(500)
})

it("ends a tick by the clock if its work is slower than the budget assumes", () => {
  const [fast, slow] = [queueOf("fast"), queueOf("slow")]
  deliverInOneTick(Array(1000).fill(fast.queue))
  deliverInOneTick(Array(1000).fill(slow.queue), () => slow.given.length / 50)
  expect([fast.given.length, slow.given.length]).toEqual([8250, 750])
})

it("holds messages back while a disk is at its reserve", () => {
  const timers: Array<() => void> = []
  const after = (_: number, task: () => void) => {
    timers.push(task)
    return () => {}
  }
  const { numbers, queue } = queueOf("jobs")
  const pressure = new WritePressure()
  const time = { nowMs: () => 0, uptimeMs: () => 0, afterTick: () => {}, after }
  const handover = new QueueHandover(
    time,
    () => queue,
    () => false,
    pressure
  )
  pressure.isBlocked = true
  handover.deliver({ bodySize: 1 } as AmqpMessage, [queue], { settled: expect.fail as () => void })
  timers.shift()?.()
  expect(numbers()).toEqual([])
  pressure.isBlocked = false
  handover.deliver({ bodySize: 2 } as AmqpMessage, [queue], { settled: () => {} })
  timers.shift()?.()
  expect(numbers()).toEqual([1, 2])
})
