import { emptyCaches } from "@effectmq/runtime/caches/ProcessCaches"
import { expect, it } from "vitest"
import type { AmqpMessage } from "../src/messages/AmqpMessage.js"
import { emptyTable } from "../src/codec/FieldTable.js"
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
