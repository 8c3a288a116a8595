/** Messages without a publisher that reach `amq.topic` while the queue of broadcasts is full. */
import { workUnitsPerTurn } from "@effectmq/network/budgets/ConnectionBudget"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { emptyTable } from "../src/codec/FieldTable.js"
import { VirtualHost } from "../src/hosts/VirtualHost.js"
import type { HostPorts } from "../src/hosts/HostPorts.js"
import { EventPublisher } from "../src/events/EventPublisher.js"
import { eventExchange } from "../src/hosts/EventSink.js"
import { work } from "@effectmq/queues/scheduling/Work"
import { idOf, messageOf } from "./QueueWorld.js"
import { hostPorts } from "./hostPorts.js"

const bindingOf = (source: string, destination: string) =>
  ({ source, destination, destinationKind: "exchange", routingKey: "#", arguments: emptyTable }) as const

/** The queue of broadcasts has room for `topics.room` messages, and the history has five. */
const start = (room: number) => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const topics = { room, unitsPerMessage: 0, shared: [] as Array<Parameters<HostPorts["share"]>[0]> }
  const share: HostPorts["share"] = (message) => {
    work.units += topics.unitsPerMessage
    topics.shared.push(message)
    return 1
  }
  const topicsLoad = { givenCount: 0, isCongested: () => false, isFull: () => topics.shared.length >= topics.room }
  const keep: HostPorts["keep"] = (_, kept) => kept(undefined)
  const host = new VirtualHost("/", hostPorts({ keep, share, topicsLoad }))
  const common = { durable: false, autoDelete: false, internal: false, arguments: emptyTable }
  host.declareExchange({ ...common, name: "history", type: "x-recent-history" }, () => {})
  for (let id = 0; id < 5; id++)
    host.publish(host.exchangeNamed("history"), messageOf(id, { persistent: true }), false, undefined, 0)
  return { host, topics }
}

it("a replay and its binder wait for room, and no other replay waits with them", async () => {
  const { host, topics } = start(2)
  const [bound, otherBound] = [vi.fn(), vi.fn()]
  host.bind(bindingOf("history", "amq.topic"), bound)
  host.bind(bindingOf("history", "amq.fanout"), otherBound)
  await vi.advanceTimersByTimeAsync(1000)
  expect([topics.shared.map(idOf), bound.mock.calls, otherBound.mock.calls]).toEqual([[0, 1], [], [[undefined]]])
  topics.room = 10
  await vi.advanceTimersByTimeAsync(1000)
  expect([topics.shared.map(idOf), bound.mock.calls]).toEqual([[0, 1, 2, 3, 4], [[undefined]]])
})

it("a binding that is removed and made again and again keeps one waiting replay", async () => {
  const { host, topics } = start(0)
  const bound = vi.fn()
  for (let count = 0; count < 4; count++) {
    host.unbind(bindingOf("history", "amq.topic"), () => {})
    host.bind(bindingOf("history", "amq.topic"), bound)
  }
  await vi.advanceTimersByTimeAsync(1000)
  expect(bound).toHaveBeenCalledTimes(3)
  host.unbind(bindingOf("history", "amq.topic"), () => {})
  await vi.advanceTimersByTimeAsync(1000)
  expect([bound.mock.calls.length, topics.shared]).toEqual([4, []])
})

const startWithEvents = (room: number, blockedBy: () => string | undefined = () => undefined) => {
  const { host, topics } = start(room)
  host.topology.addExchange(eventExchange)
  host.bind(bindingOf(eventExchange.name, "amq.topic"), () => {})
  const run = (effect: Effect.Effect<void>) => void Effect.runFork(effect)
  const events = new EventPublisher({ nodeId: 1, nodeName: "a", host: Effect.succeed(host), blockedBy, run })
  return { events, host, topics }
}

it("events wait for room", async () => {
  const { events, topics } = startWithEvents(0)
  events.publish("queue.created", {})
  await vi.advanceTimersByTimeAsync(1000)
  expect(topics.shared).toEqual([])
  topics.room = 1
  await vi.advanceTimersByTimeAsync(1000)
  expect(topics.shared.map(({ routingKey }) => routingKey)).toEqual(["queue.created"])
})

it("no event enters a full queue, however slowly they are routed", async () => {
  const { events, topics } = startWithEvents(10)
  topics.unitsPerMessage = workUnitsPerTurn
  for (let count = 0; count < 501; count++) events.publish("queue.created", {})
  await vi.advanceTimersByTimeAsync(1000)
  expect(topics.shared.length).toBe(10)
  topics.room = 501
  await vi.advanceTimersByTimeAsync(1000)
  expect(topics.shared.length).toBe(501)
})

it("events that do not reach the topics pass a full queue", async () => {
  const { events, host } = startWithEvents(0)
  host.unbind(bindingOf(eventExchange.name, "amq.topic"), () => {})
  host.bind(bindingOf(eventExchange.name, "amq.fanout"), () => {})
  const delivered = vi.spyOn(host.router, "deliver")
  for (const key of ["queue.created", "queue.deleted"]) events.publish(key, {})
  await vi.advanceTimersByTimeAsync(1000)
  expect(delivered.mock.calls.map(([{ routingKey }]) => routingKey)).toEqual(["queue.created", "queue.deleted"])
})

it("events that reach the topics through an alternate exchange wait for room", async () => {
  const { events, host, topics } = startWithEvents(0)
  const exchange = host.exchangeNamed(eventExchange.name)
  host.unbind(bindingOf(exchange.name, "amq.topic"), () => {})
  exchange.bind({ ...bindingOf(exchange.name, "audit"), destinationKind: "queue", routingKey: "user.#" })
  exchange.policyAlternate = "amq.topic"
  events.publish("queue.created", {})
  await vi.advanceTimersByTimeAsync(1000)
  expect(topics.shared.length).toBe(0)
  topics.room = 1
  await vi.advanceTimersByTimeAsync(1000)
  expect(topics.shared.length).toBe(1)
})

it("an alarm that begins while an event waits stops the events behind it", async () => {
  const blockedBy = vi.fn<() => string | undefined>()
  const { events, topics } = startWithEvents(0, blockedBy)
  for (let count = 0; count < 3; count++) events.publish("queue.created", {})
  await vi.advanceTimersByTimeAsync(1000)
  blockedBy.mockReturnValue("low on memory")
  topics.room = 10
  await vi.advanceTimersByTimeAsync(1000)
  expect(topics.shared.length).toBe(1)
})

it("events wait only while an exchange is bound, and read no bindings meanwhile", async () => {
  const { events, host, topics } = startWithEvents(0)
  const exchange = host.topology.replaceExchange(host.exchangeNamed(eventExchange.name), eventExchange, true)
  const copies = vi.spyOn(exchange.bindingsByKey, "valueArray")
  events.publish("queue.created", {})
  await vi.advanceTimersByTimeAsync(1000)
  expect([topics.shared.length, copies.mock.calls.length]).toEqual([0, 0])
  host.unbind(bindingOf(eventExchange.name, "amq.topic"), () => {})
  await vi.advanceTimersByTimeAsync(1000)
  expect(vi.getTimerCount()).toBe(0)
})
