/** The queue of messages for crowds counts the memory that their snapshots really keep alive. */
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { expect, it } from "vitest"
import { RouteTable } from "../src/routing/core/RouteTable.js"
import { Slices } from "../src/scheduling/Slices.js"
import { defaultBroadcastLimits } from "../src/limits/BufferLimits.js"
import { CrowdSnapshots } from "../src/delivery/CrowdSnapshots.js"
import { LiveDeliveries } from "../src/delivery/LiveDeliveries.js"
import { Message } from "../src/messages/Message.js"
import { SpaceCounters } from "../src/limits/SpaceCounters.js"
import type { Subscriber } from "../src/subscribers/Subscriber.js"

const count = 20_000
const stepsPerTurn = 500

const open = () => {
  const routes = new RouteTable(1)
  const counters = new SpaceCounters()
  const paused = new Set<string>()
  const live = new LiveDeliveries(
    new Slices(() => {}, stepsPerTurn),
    { nowMs: () => 0 },
    counters,
    (publisher) => void paused.add(publisher),
    new CrowdSnapshots(routes, () => defaultBroadcastLimits),
    () => defaultBroadcastLimits,
    noBudget.of.broadcasts
  )
  const subscribers = Array.from(
    { length: count },
    (_, at) => ({ clientId: `c${at}`, durable: false, online: true, crowdKey: at, deliver: () => {} }) as unknown as Subscriber
  )
  const subscribe = (filter: string, some = subscribers) => {
    const subscription = {
      filter,
      qos: 0,
      noLocal: false,
      retainAsPublished: false,
      subscriptionId: undefined,
      since: []
    } as const
    for (const subscriber of some) routes.subscribe(subscriber, subscription)
  }
  const publish = (topic: string) => {
    const message = new Message(topic, Buffer.alloc(1), 0, 1, 0, false, undefined, 0, 0, "publisher", undefined)
    live.deliver(message, routes.routeWithCrowd(topic), true)
  }
  subscribe("a")
  return { counters, paused, publish, subscribe, subscribers }
}

it("messages that alternate between two crowds do not force a delivery within the call", () => {
  const { counters, publish, subscribe } = open()
  subscribe("b")
  for (let sent = 0; sent < 400; sent++) publish(sent % 2 === 0 ? "a" : "b")
  expect(counters.deliveries).toBe(stepsPerTurn)
})

it("nor do messages between which single subscriptions change", () => {
  const { counters, publish, subscribe, subscribers } = open()
  for (let sent = 0; sent < 400; sent++) {
    subscribe("a", [subscribers[sent]])
    publish("a")
  }
  expect(counters.deliveries).toBe(stepsPerTurn)
})

it("snapshots that share nothing pause the publisher", () => {
  const { paused, publish, subscribe } = open()
  for (let sent = 0; sent < 4; sent++) {
    expect(paused.size).toBe(0)
    subscribe("a")
    publish("a")
  }
  expect([...paused]).toEqual(["publisher"])
})
