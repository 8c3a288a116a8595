import { DueQueue } from "@effectmq/messaging/collections/DueQueue"
import { RouteTable } from "@effectmq/messaging/routing/core/RouteTable"
import { matchesFilter } from "@effectmq/messaging/topics/core/TopicFilter"
import type { Subscriber, Subscription } from "@effectmq/messaging/subscribers/Subscriber"
import { cachedBytes, emptyCaches } from "@effectmq/runtime/caches/ProcessCaches"
import * as fc from "fast-check"
import { describe, expect, it } from "vitest"

const subscriber = (clientId: string, durable = false): Subscriber => ({
  clientId,
  durable,
  online: true,
  capacity: 1,
  deliver: () => {},
  deliverLogged: () => {}
})

const subscription = (filter: string, options: Partial<Subscription> = {}): Subscription => ({
  filter,
  qos: 1,
  noLocal: false,
  retainAsPublished: false,
  subscriptionId: undefined,
  since: [0],
  ...options
})

describe("RouteTable", () => {
  it("routes as a scan of all subscriptions says, whatever is cached", async () => {
    const filter = fc.constantFrom("a", "a/b", "a/+", "+/b", "#", "a/#", "$s/+", "b", "a/b/#", "a/b/+", "a//#", "/b/#")
    const topic = fc.constantFrom("a", "a/b", "b", "$s/x", "a/c", "a/b/c", "a/", "a//c", "/b")
    const step = fc.record({ add: fc.boolean(), who: fc.integer({ min: 0, max: 4 }), filter, topic })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
        const table = new RouteTable(4)
        const subscribers = [0, 1, 2, 3, 4].map((index) => subscriber(`c${index}`, index % 2 === 0))
        const model = new Set<string>()
        for (const { add, who, filter, topic } of steps) {
          const key = `${who} ${filter}`
          const one = subscribers[who] as Subscriber
          if (add) expect(table.subscribe(one, subscription(filter))).toBe(model.has(key))
          else expect(table.unsubscribe(one, filter)).toBe(model.has(key))
          if (add) model.add(key)
          else model.delete(key)
          expect(table.subscriptionCount).toBe(model.size)
          const { logged } = table.logReaders(topic)
          const route = table.route(topic)
          expect(logged).toEqual(route.logged)
          const expected = new Set(
            [...model].filter((key) => matchesFilter(key.slice(2), topic)).map((key) => `c${key.charAt(0)}`)
          )
          expect(new Set(route.direct.map((match) => match.subscriber.clientId))).toEqual(expected)
          expect(route.live.length + route.logged.length).toBe(route.direct.length)
          expect(route.logged.every((match) => match.subscriber.durable)).toBe(true)
        }
      }),
      { numRuns: 500 }
    )
  })

  it("makes no route when it finds the stored subscriber of a device's topic", () => {
    let routeCount = 0
    const table = new RouteTable(1, { nowMs: () => 0, found: () => void routeCount++ })
    table.subscribe(subscriber("device", true), subscription("a"))
    expect([table.logReaders("a").logged.length, table.logReaders("b").logged.length, routeCount]).toEqual([1, 0, 0])
  })

  it("computes one route for all topics of a fleet, and keeps a device's own subscriber out of it", () => {
    let routeCount = 0
    const table = new RouteTable(1, { nowMs: () => 0, found: () => void routeCount++ })
    const receivers = (device: number) => table.route(`site/${device}/state`).direct.map(({ subscriber }) => subscriber.clientId)
    table.subscribe(subscriber("backend"), subscription("site/+/state"))
    for (let device = 0; device < 1000; device++) expect(receivers(device)).toEqual(["backend"])
    expect(routeCount).toBe(1)
    table.subscribe(subscriber("exact"), subscription("site/7/state"))
    table.subscribe(subscriber("wildcard"), subscription("site/8/#"))
    expect([7, 6, 8, 9].map(receivers)).toEqual([["exact", "backend"], ["backend"], ["backend", "wildcard"], ["backend"]])
  })

  it("keeps the cached routes of other devices when a device subscribes to a wildcard of its own", () => {
    const table = new RouteTable(1)
    const before = table.route("devices/16/state")
    table.subscribe(subscriber("c"), subscription("devices/17/#"))
    expect(table.route("devices/16/state")).toBe(before)
  })

  it("makes overlapping subscriptions one delivery with all identifiers [MQTT-3.3.4-2] [MQTT-3.3.4-4]", () => {
    const table = new RouteTable(1)
    const one = subscriber("c")
    table.subscribe(one, subscription("a/#", { qos: 1, subscriptionId: 7, noLocal: true }))
    table.subscribe(one, subscription("a/+", { qos: 2, subscriptionId: 9 }))
    const [match, ...others] = table.route("a/b").direct
    expect(others).toEqual([])
    expect(match).toMatchObject({ qos: 2, noLocal: false })
    expect([...(match?.subscriptionIds ?? [])].sort()).toEqual([7, 9])
  })

  it("counts the filters that a shared route lists, even if they belong to one subscriber", () => {
    const [table, one] = [new RouteTable(1), subscriber("one")]
    const [levelCount, filterCount] = [10, 2 ** 10]
    for (let bits = 0; bits < filterCount; bits++) {
      const levels = Array.from({ length: levelCount }, (_, level) => ((bits >> level) & 1 ? "+" : "a"))
      table.subscribe(one, subscription(`${levels.join("/")}/#`))
    }
    emptyCaches()
    expect(table.route("a/".repeat(levelCount)).direct).toHaveLength(1)
    expect(cachedBytes()).toBeGreaterThan(8 * filterCount)
  })
})

describe("DueQueue", () => {
  it("gives things out by the time they are due, and none too early", async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.integer({ min: 0, max: 50 }), { maxLength: 60 }),
        fc.integer({ min: 0, max: 50 }),
        (times, nowMs) => {
          const queue = new DueQueue<number>()
          for (const time of times) queue.push(time, time)
          const given: Array<number> = []
          for (let value = queue.pop(nowMs); value !== undefined; value = queue.pop(nowMs)) given.push(value)
          expect(given).toEqual(times.filter((time) => time <= nowMs).sort((a, b) => a - b))
          expect(queue.size).toBe(times.length - given.length)
          queue.retain((time) => time % 2 === 0)
          const kept = Array.from({ length: queue.size }, () => queue.pop(Number.POSITIVE_INFINITY))
          expect(kept).toEqual(times.filter((time) => time > nowMs && time % 2 === 0).sort((a, b) => a - b))
        }
      )
    )
  })
})
