/**
 * The lists of the management API do a bounded amount of work in each turn of the event loop.
 */
import { dispatch } from "@effectmq/admin/http/dispatch"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { AdminCaller, administrator } from "@effectmq/admin/AdminCaller"
import type { AdminCall, AdminList } from "@effectmq/admin/protocols/AdminView"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import type { Caller } from "@effectmq/schemas/admin/SignIn"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { expect, it, onTestFinished, vi } from "vitest"
import * as AmqpDetailsResource from "../src/admin/AmqpDetailsResource.js"
import { AmqpServer } from "../src/AmqpServer.js"
import { emptyTable } from "../src/codec/FieldTable.js"
import { type HostedQueue, Topology } from "../src/topology/Topology.js"
import { connectionRoutes } from "../src/admin/management/connectionRoutes.js"
import { queueSums } from "../src/admin/management/queueRoutes.js"
import { Host, ViewRequest } from "../src/admin/management/ViewRequest.js"
import { slowClock } from "./slowClock.js"

const settings = { "amqp.tenant": "default", "node.name": "first" } as Settings

/** Counts calls in each turn of the event loop. Every look at the clock takes 20 ms, so that a job pauses wherever it may. */
const countPerTurn = () => {
  slowClock(20)
  let [count, countMax] = [0, 0]
  const counted = <A>(value: A): A => {
    if (count === 0) setImmediate(() => (count = 0))
    countMax = Math.max(countMax, ++count)
    return value
  }
  return { counted, mostInOneTurn: () => countMax }
}

const get = async (topology: Topology, path: string, clients: ReadonlyArray<object> = []): Promise<unknown> => {
  const host = { name: "/", policies: [], topology }
  const hosts = { get: () => host, open: () => Effect.succeed(host) }
  const answer = dispatch(AmqpDetailsResource.handlers).pipe(
    Effect.provideService(HttpServerRequest.HttpServerRequest, HttpServerRequest.fromWeb(new Request(`http://admin${path}`))),
    Effect.provideService(AmqpServer, { hosts, clients: () => clients } as never),
    Effect.provideService(AdminCaller, administrator),
    Effect.provideService(ServerSettings, { atStart: { settings } } as never),
    Effect.provide(MetadataStore.layerMemory())
  ) as Effect.Effect<HttpServerResponse.HttpServerResponse>
  return HttpServerResponse.toWeb(await Effect.runPromise(answer)).json()
}

const withQueues = (count: number, totals: () => object): Topology => {
  const topology = new Topology(() => 0)
  const queue = { kind: "classic", counts: () => ({ ready: 0, unacknowledged: 0, consumers: 0 }), totals }
  for (let at = 0; at < count; at++) {
    const definition = { name: `q${at}`, durable: true, autoDelete: false, arguments: emptyTable }
    topology.addQueue({ definition, queue: { ...queue } } as unknown as HostedQueue)
  }
  return topology
}

const flowOf = (count: number) => ({ published: count, delivered: count, acknowledged: count, redelivered: count })

it("converts a long page of exchanges in steps", async () => {
  const topology = new Topology(() => 0)
  const { counted, mostInOneTurn } = countPerTurn()
  for (let at = 0; at < 3000; at++) {
    const exchange = { name: `x${at}`, type: "direct", durable: true, autoDelete: false, internal: false, arguments: emptyTable }
    const { declaration } = topology.addExchange(exchange)
    Object.defineProperty(declaration, "internal", { get: () => counted(false) })
  }
  expect(await get(topology, "/amqp/details/exchanges?limit=10000")).toHaveLength(3006)
  expect(mostInOneTurn()).toBeLessThan(500)
})

it.each(["queues", "queue-range"])("converts the largest page of %s in steps", async (route) => {
  const { counted, mostInOneTurn } = countPerTurn()
  const topology = withQueues(1000, () => counted(flowOf(0)))
  expect(JSON.stringify(await get(topology, `/amqp/details/${route}?limit=1000`))).toContain("q999")
  expect(mostInOneTurn()).toBeLessThan(500)
})

it("keeps the earlier totals of queues in no table that grows with their number", async () => {
  let count = 0
  const topology = withQueues(300, () => flowOf(count))
  const owners = new Set<WeakKey>([...topology.queuesByName.values()].flatMap((hosted) => [hosted, hosted.queue]))
  const set = vi.spyOn(WeakMap.prototype, "set")
  onTestFinished(() => set.mockRestore())
  await get(topology, "/amqp/details/queues")
  const entryCount = set.mock.calls.filter(([key]) => owners.has(key)).length
  count = 1000
  const [{ rates }] = (await get(topology, "/amqp/details/queues")) as [{ readonly rates: { readonly published: number } }]
  expect([entryCount, rates.published > 0]).toEqual([0, true])
})

const noList = (() => Stream.empty) as AdminList

it("lets the event loop turn between the lists of many virtual hosts", async () => {
  const { counted, mostInOneTurn } = countPerTurn()
  const call = ((_: string) => Effect.succeed(Array.from({ length: 200 }, (_, at) => ({ tenant: `t${at}` })))) as AdminCall
  const request = new ViewRequest(call, noList, {} as Caller, settings, {}, new URLSearchParams())
  const listed = request.ofHosts((host) => Effect.sync(() => [counted(host.tenant)])) as Effect.Effect<ReadonlyArray<string>>
  expect(await Effect.runPromise(listed)).toHaveLength(200)
  expect(mostInOneTurn()).toBeLessThan(50)
})

it("adds up the queues of each small virtual host, so that the overview does not go through all queues at once", async () => {
  const figuresOf = (count: number) => ({
    ready: count,
    unacknowledged: 2 * count,
    consumers: 3 * count,
    totals: flowOf(4 * count),
    rates: flowOf(5 * count),
    growth: { ready: -count, unacknowledged: 6 * count }
  })
  const call = ((_: string, path: string) =>
    Effect.succeed(path.includes("queue-range") ? { total: 2 } : [1, 2].map(figuresOf))) as AdminCall
  const sums = queueSums(new Host("/", "default", call, noList)) as Effect.Effect<unknown>
  expect(await Effect.runPromise(sums)).toEqual({ count: 2, parts: [figuresOf(3)] })
})

/** Connections whose consumers are counted when their tag is read. */
const connectionsOf = (count: number, consumerCount: number, counted: (tag: string) => string) =>
  Array.from({ length: count }, (_, id) => {
    const consumers = Array.from({ length: consumerCount }, () => ({
      get tag() {
        return counted("tag")
      }
    }))
    return { id, channels: [{ number: 1, consumers }] }
  })

const connectionSizes = [
  [10_000, 1],
  [100, 100]
]

it.each(connectionSizes)("writes %i connections with %i consumers each in steps", async (count, consumerCount) => {
  const { counted, mostInOneTurn } = countPerTurn()
  const clients = connectionsOf(count, consumerCount, counted).map(({ channels, id }) => ({ id, details: () => ({ channels }) }))
  expect(await get(new Topology(() => 0), "/amqp-connections", clients)).toHaveLength(count)
  expect(mostInOneTurn()).toBeLessThan(1000)
})

it.each(connectionSizes)("converts the consumers of %i connections in steps", async (count, consumerCount) => {
  const { counted, mostInOneTurn } = countPerTurn()
  const call = ((_: string) => Effect.succeed(connectionsOf(count, consumerCount, counted))) as AdminCall
  const request = new ViewRequest(call, noList, {} as Caller, settings, { vhost: "/" }, new URLSearchParams())
  const listed = connectionRoutes["GET /consumers/:vhost"](request) as Effect.Effect<object>
  expect(await Effect.runPromise(listed)).toHaveLength(10_000)
  expect(mostInOneTurn()).toBeLessThan(5000)
})
