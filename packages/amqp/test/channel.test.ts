/** What a channel remembers, beside plain models: confirms and deliveries that wait. */
import type { Delivery } from "@effectmq/queues/Queue"
import * as fc from "fast-check"
import { describe, expect, it, vi } from "vitest"
import { Channel } from "../src/amqp091/Channel.js"
import type { ChannelConsumer } from "../src/amqp091/ChannelConsumer.js"
import { Confirms } from "../src/amqp091/Confirms.js"
import { type Holder, Unacked } from "../src/amqp091/Unacked.js"

describe("confirms", () => {
  it("tell each message once, as it was settled, however they come", async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 60 }),
        fc.iterator(fc.nat(), { minLength: Number.POSITIVE_INFINITY }),
        (count, random) => {
          const draw = (max: number) => (random.next().value as number) % max
          const open = new Set<number>()
          const outcome = new Map<number, boolean>()
          const told = new Map<number, boolean>()
          const tell = (isAck: boolean) => (tag: number, multiple: boolean) => {
            const tags = multiple ? [...outcome.keys(), ...open].filter((one) => one <= tag && !told.has(one)) : [tag]
            for (const one of tags) {
              expect(told.has(one)).toBe(false)
              told.set(one, isAck)
            }
          }
          let scheduled = false
          const confirms = new Confirms({ ack: tell(true), nack: tell(false), schedule: () => (scheduled = true) })
          let made = 0
          while (outcome.size < count) {
            if (made < count && draw(2) === 0) {
              made++
              open.add(confirms.next())
            }
            const tag = [...open][draw(Math.max(1, open.size))]
            if (tag !== undefined && draw(2) === 0) {
              open.delete(tag)
              outcome.set(tag, draw(4) > 0)
              confirms.settled(tag, outcome.get(tag) as boolean)
            }
            if (scheduled && draw(3) === 0) {
              scheduled = false
              confirms.flush()
            }
          }
          confirms.flush()
          expect([...told].sort()).toEqual([...outcome].sort())
        }
      ),
      { numRuns: 500 }
    )
  })
})

describe("deliveries that wait for an acknowledgement", () => {
  it("settle nothing once their queue has taken them back", () => {
    const queue = {} as Holder["queue"]
    const [slow, other] = [{ queue, isConsumer: true } as Holder, { queue, isConsumer: true } as Holder]
    const unacked = new Unacked()
    const deliveries = [1, 2, 3].map((deliveryCount): Delivery => ({ deliveryCount }))
    for (const [at, delivery] of deliveries.entries()) unacked.add(at + 1, delivery, at === 1 ? other : slow)
    unacked.disown(slow)
    expect([unacked.size, unacked.consumed]).toEqual([3, 1])
    const settled: Array<Delivery> = []
    // The tags are known all the same: a late acknowledgement is no error.
    expect(unacked.takeUpTo(3, (delivery) => settled.push(delivery))).toBe(true)
    expect(deliveries.map((delivery) => settled.includes(delivery))).toEqual([false, true, false])
    expect([unacked.size, unacked.consumed]).toEqual([0, 0])
  })

  it("are found by their tags, one by one and all up to one", async () => {
    const holder = { queue: {}, isConsumer: true } as unknown as Holder
    const step = fc.record({ take: fc.nat(200), multiple: fc.boolean(), gap: fc.nat(3), adds: fc.nat(30) })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        const unacked = new Unacked()
        let model: Array<number> = []
        let last = 0
        for (const { adds, gap, multiple, take } of steps) {
          for (let at = 0; at < adds; at++) {
            last += 1 + (at % (gap + 1))
            unacked.add(last, { deliveryCount: last } as Delivery, holder)
            model.push(last)
          }
          const taken: Array<number> = []
          const settle = ({ deliveryCount }: Delivery, _: Holder, tag: number) => {
            expect(deliveryCount).toBe(tag)
            taken.push(tag)
          }
          const isKnown = model.includes(take) || (multiple && take === 0)
          const expected = isKnown ? model.filter((tag) => (multiple ? take === 0 || tag <= take : tag === take)) : []
          expect(multiple ? unacked.takeUpTo(take, settle) : unacked.take(take, settle)).toBe(isKnown)
          expect(taken).toEqual(expected)
          model = model.filter((tag) => !expected.includes(tag))
          expect([unacked.size, unacked.consumed]).toEqual([model.length, model.length])
        }
      }),
      { numRuns: 300 }
    )
  })
})

it("a consumer of a queue in another shard group gets no credit beyond amqp.unacknowledgedMax", () => {
  const log = vi.fn()
  const connection = { context: { log, options: { unacknowledgedMax: 2 } }, isFull: () => false, output: {} }
  const channel = new Channel(connection as never, 1, {} as never, {} as never)
  const consumer = { noAck: false, isConsumer: true, subscription: { resume: vi.fn() } } as unknown as ChannelConsumer
  const credits = [1, 2].map((tag) => {
    channel.unacked.add(tag, { deliveryCount: 0 }, consumer)
    return channel.creditLeft(consumer)
  })
  expect(credits).toEqual([1, 0])
  expect(log.mock.calls).toEqual([["info", expect.stringContaining("see amqp.unacknowledgedMax"), {}]])
  channel.unacked.takeUpTo(1, () => {})
  channel.resumeConsumers()
  expect(consumer.subscription?.resume).toHaveBeenCalledOnce()
})
