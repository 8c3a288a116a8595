/**
 * A home removes very many bindings and queues in steps, and its mirrors follow it.
 */
import { thresholds } from "@effectmq/runtime/Thresholds"
import { expect, it, vi } from "vitest"
import { emptyTable, text, tableOf } from "../src/codec/FieldTable.js"
import type { Routed } from "../src/exchanges/Matcher.js"
import { findRoute } from "../src/routing/Route.js"
import type { VirtualHost } from "../src/hosts/VirtualHost.js"
import type { MirrorHost } from "../src/cluster/MirrorHost.js"
import { bind, declareExchange, declareQueue, exchangeOf, outcomeOf, start } from "./MirroredWorld.js"
import { messageOf } from "./QueueWorld.js"
import { slowClock } from "./slowClock.js"

const many = thresholds.bindingsAtOnce + 1

it.each(["queue", "exchange"] as const)(
  "gives the successor of a deleted %s only its own bindings on every mirror",
  async (kind) => {
    const { connect, home } = await start()
    await Promise.all([declareExchange(home, "events"), declareQueue(home, "jobs")])
    await bind(home, "events", "jobs", many)
    const mirror = await connect()
    let leftCount: number | undefined
    mirror.topology.observer = ({ change, definition }) => {
      if (change === "deleted" && definition.kind === kind) leftCount = mirror.topology.bindingCount
    }

    if (kind === "queue") home.deleteQueue(home.queueNamed("jobs", undefined), () => {})
    else home.deleteExchange("events", false, () => {})
    const connecting = connect()
    await (kind === "queue" ? declareQueue(mirror, "jobs") : declareExchange(mirror, "events"))
    await bind(mirror, "events", "jobs")

    expect(leftCount).toBe(many)
    for (const { topology } of [home, mirror, await connecting]) {
      expect(topology.bindingsOf("exchange", "events").map(({ routingKey }) => routingKey)).toEqual(["k0"])
      expect([topology.bindingCount, topology.bindingCountTo("queue", "jobs")]).toEqual([1, 1])
    }
  }
)

it("releases the bindings of amq.topic that are removed in steps", async () => {
  const { home, shared } = await start()
  const hosted = await declareQueue(home, "jobs")
  await bind(home, "amq.topic", "jobs", many)
  const deleted = outcomeOf<number>((done) => home.deleteQueue(hosted, done))
  expect(shared.bindingCount).toBe(many)
  await deleted
  expect(shared.bindingCount).toBe(0)
})

it("hides abandoned queues from a new mirror, and chooses a group for the successor of one", async () => {
  const { connect, home, locator, shared } = await start()
  const owner = {}
  for (const name of ["first", "second", "large"]) await declareQueue(home, name, owner)
  await Promise.all([bind(home, "amq.topic", "first", 2), bind(home, "amq.direct", "large", many)])
  const mirror = await connect()

  home.release(owner)
  locator.mockClear()
  const [[late, namesWhenReady], successor] = await Promise.all([
    connect().then((one) => [one, [...one.topology.queuesByName.keys()]] as const),
    declareQueue(home, "first")
  ])
  expect(namesWhenReady).not.toContain("second")
  expect(locator).toHaveBeenCalled()
  await bind(home, "amq.topic", "first")

  for (const { topology } of [home, mirror, late]) {
    await vi.waitUntil(() => topology.queuesByName.size === 1 && topology.bindingCount === 1, { interval: 1, timeout: 10_000 })
    expect([topology.hosted("first")?.id, topology.bindingCountTo("queue", "first")]).toEqual([successor.id, 1])
  }
  expect(shared.bindingCount).toBe(1)
})

it.each([
  [1, 1],
  [many, 0]
])("clears a tenant with %i bindings and keeps %i mirrors", async (bindingCount, mirrorCount) => {
  const { connect, home } = await start()
  for (const name of ["first", "second"]) await declareQueue(home, name)
  await bind(home, "amq.direct", "first", bindingCount)
  await connect()
  home.clear()
  expect(home.mirrorsByEndpoint.size).toBe(mirrorCount)
  expect((await connect()).topology.queuesByName.size).toBe(0)
})

it("drops the mirrors of a tenant with very many transient exchanges, and gives a new mirror only their successors", async () => {
  const { connect, home } = await start()
  for (let at = 0; at < 3000; at++) await declareExchange(home, `x${at}`)
  await connect()
  home.clear()
  expect(home.mirrorsByEndpoint.size).toBe(0)
  const mirror = await connect()
  await declareExchange(mirror, "x2999")
  expect([...mirror.topology.transientExchanges].map(({ id }) => id)).toEqual([home.exchangeNamed("x2999").id])
})

it("abandons the exclusive queues of a lost mirror, and lets the next mirror declare their names", async () => {
  const { connect, home } = await start()
  const lost = await connect()
  const count = 600
  for (let at = 0; at < count; at++) await declareQueue(lost, `q${at}`, {})
  lost.close("the test ends it")
  expect([home.topology.queuesByName.size, home.topology.hosted("q0")]).toEqual([count, undefined])
  const successor = await declareQueue(await connect(), "q0", {})
  await vi.waitUntil(() => home.topology.queuesByName.size === 1, { interval: 1, timeout: 10_000 })
  expect(home.topology.hosted("q0")?.id).toBe(successor.id)
})

it("lets no mirror confirm a message while the home is behind", async () => {
  const { connect, home } = await start()
  await declareQueue(home, "jobs")
  const early = await connect()
  home.setBehind(true)
  const mirrors = [early, await connect()]
  const message = messageOf(1).withProperties(Buffer.alloc(2), "", "jobs")
  const publish = (mirror: MirrorHost) =>
    new Promise((resolve) =>
      mirror.publish(mirror.exchangeNamed(""), message, false, { settled: (_, isAccepted) => resolve(isAccepted) }, 0)
    )
  expect(await Promise.all(mirrors.map(publish))).toEqual([false, false])
  home.setBehind(false)
  await declareQueue(home, "later")
  expect(await Promise.all(mirrors.map(publish))).toEqual([true, true])
})

/** Returns a function that tells the highest number of changes in one turn. Every look at the clock takes a millisecond, so that jobs pause. */
const watchChanges = ({ topology }: VirtualHost): (() => number) => {
  slowClock()
  const { watcher } = topology
  let [count, countMax] = [0, 0]
  topology.watcher = (...given) => {
    if (count === 0) setImmediate(() => (count = 0))
    countMax = Math.max(countMax, ++count)
    watcher?.(...given)
  }
  return () => countMax
}

const queuesFor = (host: VirtualHost, exchange: string, routingKey: string) =>
  findRoute(host.topology, host.exchangeNamed(exchange), { routingKey } as Routed).queues.map(({ name }) => name)

const bindingOf = (source: string, destination: string, routingKey: string, destinationKind: "queue" | "exchange" = "queue") => ({
  source,
  destination,
  destinationKind,
  routingKey,
  arguments: emptyTable
})

const caughtUp = (...hosts: ReadonlyArray<VirtualHost>) =>
  vi.waitUntil(() => hosts.every(({ router }) => router.gate.isOpen), { interval: 1, timeout: 10_000 })

it.each(["direct", "topic"])("replaces a large transient direct exchange with a stored %s exchange in steps", async (type) => {
  const { connect, home, store } = await start()
  await Promise.all([declareExchange(home, "events"), declareQueue(home, "jobs")])
  await bind(home, "events", "jobs", many)
  await outcomeOf((done) => home.bind(bindingOf("amq.fanout", "events", "", "exchange"), done))
  const mirror = await connect()
  const mostInOneTurn = watchChanges(home)
  const isKept = type === "direct"

  await store(
    { kind: "exchange", exchange: exchangeOf("events", type, true) },
    { kind: "binding", binding: bindingOf("events", "jobs", "stored") }
  )
  await vi.waitUntil(() => mirror.router.gate.isBehind, { interval: 1 })
  const connecting = connect()
  home.unbind(bindingOf("events", "jobs", "k1"), () => {})
  while (isKept && home.router.gate.isBehind) {
    expect(queuesFor(home, "amq.fanout", "k0")).toEqual(["jobs"])
    await new Promise(setImmediate)
  }
  const hosts = [home, mirror, await connecting]
  await caughtUp(...hosts)

  for (const host of hosts) {
    const { bindingsByKey, declaration, id } = host.exchangeNamed("events")
    expect([declaration.durable, id, bindingsByKey.size]).toEqual([true, home.exchangeNamed("events").id, isKept ? many : 1])
    const routes = ["k0", "k1", "stored"].map((key) => queuesFor(host, "amq.fanout", key))
    expect(routes).toEqual([isKept ? ["jobs"] : [], [], ["jobs"]])
  }
  expect(mostInOneTurn()).toBeLessThan(100)
})

it("adds the stored exchange if a client deletes the transient one while it is being replaced", async () => {
  const { connect, home, store } = await start()
  await Promise.all([declareExchange(home, "events"), declareQueue(home, "jobs")])
  await bind(home, "events", "jobs", many)
  const mirror = await connect()
  watchChanges(home)
  await store({ kind: "exchange", exchange: exchangeOf("events", "direct", true) })
  await outcomeOf((done) => home.deleteExchange("events", false, done))
  await caughtUp(home, mirror)
  for (const host of [home, mirror])
    expect([host.exchangeNamed("events").declaration.durable, host.topology.bindingCount]).toEqual([true, 0])
})

it("routes the kept bindings by the arguments of the stored exchange", async () => {
  const { home, store } = await start()
  await Promise.all([declareExchange(home, "shares", "x-consistent-hash"), declareQueue(home, "jobs")])
  await outcomeOf((done) => home.bind(bindingOf("shares", "jobs", "1"), done))
  const exchange = {
    ...exchangeOf("shares", "x-consistent-hash", true),
    arguments: tableOf({ "hash-property": text("message_id") })
  }
  await store({ kind: "exchange", exchange })
  const property = vi.fn(() => "id")
  const { queues } = findRoute(home.topology, home.exchangeNamed("shares"), { routingKey: "", property } as unknown as Routed)
  expect([queues.length, property.mock.calls]).toEqual([1, [["message_id"]]])
})

it.each(["queue", "exchange"] as const)("lets a stored %s wait for the steps that remove its predecessor", async (kind) => {
  const { connect, home, store } = await start()
  const events = { ...exchangeOf("events", "direct", kind === "queue"), autoDelete: true }
  if (kind === "queue") await store({ kind: "exchange", exchange: events })
  else await outcomeOf((done) => home.declareExchange(events, done))
  const hosted = await declareQueue(home, "jobs")
  await bind(home, "events", "jobs", 3 * many)
  const mirror = await connect()
  const mostInOneTurn = watchChanges(home)

  if (kind === "queue") home.deleteQueue(hosted, () => {})
  else home.deleteExchange("events", false, () => {})
  await store(
    kind === "queue"
      ? { kind, queue: { ...hosted.definition, durable: true } }
      : { kind, exchange: { ...events, durable: true } },
    { kind: "binding", binding: bindingOf("events", "jobs", "k7") }
  )
  await vi.waitUntil(() => [home, mirror].every(({ topology }) => topology.bindingCount === 1), { interval: 1, timeout: 10_000 })
  await caughtUp(home, mirror)
  for (const host of [home, mirror]) expect(["k0", "k7"].map((key) => queuesFor(host, "events", key))).toEqual([[], ["jobs"]])
  expect(mostInOneTurn()).toBeLessThan(many)
})

it("lets a client delete an unrelated auto-delete exchange while a replacement is under way", async () => {
  const { home, store } = await start()
  const { definition } = await declareQueue(home, "jobs")
  await store(
    { kind: "exchange", exchange: { ...exchangeOf("other", "direct", true), autoDelete: true } },
    { kind: "queue", queue: { ...definition, name: "kept", durable: true } },
    { kind: "binding", binding: bindingOf("other", "kept", "k") }
  )
  await declareExchange(home, "events")
  await bind(home, "events", "jobs", many)
  watchChanges(home)
  await store({ kind: "exchange", exchange: exchangeOf("events", "direct", true) })
  await new Promise(setImmediate)
  expect(home.router.gate.isBehind).toBe(true)
  await outcomeOf((done) => home.deleteExchange("other", false, done))
  expect(home.topology.exchange("other")).toBeUndefined()
})

it("leaves no bindings of a replaced exchange on a mirror that connects during the replacement", async () => {
  const { connect, home, store } = await start()
  await Promise.all([declareExchange(home, "events"), declareQueue(home, "jobs")])
  await bind(home, "events", "jobs", 2 * many)
  const first = await connect()
  watchChanges(home)
  await store({ kind: "exchange", exchange: exchangeOf("events", "direct", true) })
  while (first.topology.bindingCount >= many) await new Promise(setImmediate)
  const late = await connect()
  await caughtUp(home, first, late)
  expect([first, late].map(({ topology }) => topology.bindingCount)).toEqual([2 * many, 2 * many])
})
