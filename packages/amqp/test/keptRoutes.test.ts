import { emptyCaches } from "@effectmq/runtime/caches/ProcessCaches"
import { expect, it } from "vitest"
import type { AmqpMessage } from "../src/messages/AmqpMessage.js"
import { emptyTable } from "../src/codec/FieldTable.js"
import type { Exchange } from "../src/exchanges/Exchange.js"
import { Router, type RouterPorts } from "../src/routing/Router.js"
import { type HostedQueue, Topology } from "../src/topology/Topology.js"

it.each<[string, (topology: Topology) => unknown]>([
  ["a queue is deleted", (topology) => topology.removeQueue("jobs")],
  ["an exchange is deleted", (topology) => topology.removeExchange("replies")],
  ["memory is short", emptyCaches]
])("no route is kept after %s", (_, change) => {
  const topology = new Topology(() => 0)
  const router = new Router(topology, {} as RouterPorts)
  const transient = { durable: false, autoDelete: false, arguments: emptyTable }
  topology.addExchange({ ...transient, name: "replies", type: "fanout", internal: false })
  topology.addQueue({ definition: { ...transient, name: "jobs" }, queue: {} } as HostedQueue)
  const exchanges = ["", "replies"].flatMap((name) => topology.exchange(name) ?? [])
  const { epoch } = topology
  const routes = exchanges.map((exchange) => router.route(exchange, {} as AmqpMessage, "jobs"))
  const kept = () => exchanges.map((exchange) => exchange.keptRoute("jobs", epoch))
  expect(kept()).toEqual(routes)
  change(topology)
  expect(kept()).toEqual([undefined, undefined])
})

it("an exchange that has no room for more routes goes on using those that it has", () => {
  const topology = new Topology(() => 0)
  const router = new Router(topology, {} as RouterPorts)
  const exchange = topology.exchange("") as Exchange
  const keys = Array.from({ length: 60_000 }, (_, at) => String(at))
  for (const key of keys) router.route(exchange, {} as AmqpMessage, key)
  expect(keys.findIndex((key) => exchange.keptRoute(key, topology.epoch) === undefined)).toBe(50_000)
  expect(exchange.keptRoute("59999", topology.epoch)).toBeUndefined()
})
