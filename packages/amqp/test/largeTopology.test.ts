/**
 * Work on a virtual host that takes several turns of the event loop, while the virtual host changes.
 */
import { dispatch } from "@effectmq/admin/http/dispatch"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { Wire } from "@effectmq/queues/links/Wire"
import type { FromHome, FromMirror } from "@effectmq/schemas/rpc/HostLink"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as ManagedRuntime from "effect/ManagedRuntime"
import { expect, it, onTestFinished, vi } from "vitest"
import { bindAll } from "../src/admin/AmqpDeclarations.js"
import * as AmqpResource from "../src/admin/AmqpResource.js"
import { AmqpServer } from "../src/AmqpServer.js"
import { emptyTable, type FieldTable, long, tableOf } from "../src/codec/FieldTable.js"
import { AmqpError } from "../src/codec/ReplyCode.js"
import { Definitions, DefinitionsError } from "../src/Definitions.js"
import type { Routed } from "../src/exchanges/Matcher.js"
import { findRoute } from "../src/routing/Route.js"
import type { HostedQueue } from "../src/topology/Topology.js"
import type { VirtualHost } from "../src/hosts/VirtualHost.js"
import type { Done } from "../src/hosts/HostPorts.js"
import { nil } from "../src/codec/amqp10/Value.js"
import { manage, type Response } from "../src/amqp10/management/manage.js"
import { checkPolicyRetention } from "../src/admin/rights/checkPolicyRetention.js"
import { checkPolicyTargets } from "../src/admin/rights/checkPolicyTargets.js"
import type { HomeHost } from "../src/cluster/HomeHost.js"
import { MirrorSession } from "../src/cluster/MirrorSession.js"
import { fromSent } from "../src/cluster/sentDefinitions.js"
import * as MetadataDefinitions from "../src/MetadataDefinitions.js"
import * as Queues from "../src/Queues.js"
import { VirtualHosts } from "../src/hosts/VirtualHosts.js"
import { QueueWorld } from "./QueueWorld.js"
import { slowClock } from "./slowClock.js"

const outcomeOf = <A>(begin: (done: Done<A>) => void) =>
  new Promise<A>((resolve, reject) => begin((error, value) => (error === undefined ? resolve(value as A) : reject(error))))

const start = async () => {
  const runtime = ManagedRuntime.make(
    Layer.merge(Queues.layerMemory, Layer.provide(MetadataDefinitions.layer, MetadataStore.layerMemory()))
  )
  onTestFinished(() => runtime.dispose())
  const [definitions, queues] = await runtime.runPromise(Effect.all([Definitions, Queues.Queues]))
  const writes = { count: 0, failing: -1 }
  const refused = Effect.fail(new DefinitionsError({ message: "no leader" }))
  const hosts = new VirtualHosts({
    definitions: {
      ...definitions,
      submit: (...given) => (++writes.count === writes.failing ? refused : definitions.submit(...given))
    },
    defaultTenant: "default",
    run: (effect) => void Effect.runFork(effect),
    random: () => 0,
    topics: () => Effect.succeed({ share: () => 0, delay: () => {}, follow: () => {} }),
    queues
  })
  definitions.onChange((...change) => hosts.changed(...change))
  const host = await Effect.runPromise(hosts.open("default"))
  const declare = (name: string, durable = false) =>
    outcomeOf<HostedQueue>((done) =>
      host.declareQueue({ name, durable, autoDelete: false, arguments: emptyTable }, undefined, {}, done)
    )
  return { declare, host, hosts, storedCount: () => definitions.count?.("default"), writes }
}

it("stores bindings together, and deletes very many after their exchange, also after a failed write", async () => {
  const { declare, host, storedCount, writes } = await start()
  const events = { name: "events", type: "topic", durable: true, autoDelete: false, internal: false, arguments: emptyTable }
  await outcomeOf((done) => host.declareExchange(events, done))
  await declare("jobs", true)
  const bindingOf = (routingKey: string, destination = "jobs") =>
    ({ source: "events", destination, destinationKind: "queue", routingKey, arguments: {} }) as const
  writes.count = 0
  for (let part = 0; part < 45; part++) {
    const wrong = [bindingOf("x".repeat(300)), bindingOf("key", "missing")]
    const some = [...Array.from({ length: 100 }, (_, at) => bindingOf(`${part}.${at}`)), ...wrong]
    expect(await Effect.runPromise(bindAll(host, some, () => undefined))).toEqual(wrong)
  }
  expect([writes.count, storedCount(), host.topology.bindingCount]).toEqual([45, 4502, 4500])

  writes.failing = writes.count + 2
  await outcomeOf((done) => host.deleteExchange("events", false, done))
  expect([storedCount(), host.topology.bindingCount, host.topology.exchange("events")]).toEqual([4501, 0, undefined])
  await outcomeOf((done) => host.declareExchange(events, done))
  expect([storedCount(), host.topology.bindingCount]).toEqual([2, 0])
})

const transientQueue = (name: string) => ({ name, durable: false, autoDelete: false, arguments: emptyTable })

const directExchange = (name: string, durable = false) =>
  ({ name, type: "direct", durable, autoDelete: false, internal: false, arguments: emptyTable }) as const

const bindMany = (host: VirtualHost, source: string, destination: string, count: number): void => {
  for (let at = 0; at < count; at++)
    host.bind({ source, destination, destinationKind: "queue", routingKey: `k${at}`, arguments: emptyTable }, () => {})
}

/** Returns a function that tells the highest number of deletions in one turn of the event loop. */
const watchDeletions = ({ topology }: VirtualHost): (() => number) => {
  let [count, countMax] = [0, 0]
  topology.observer = ({ change }) => {
    if (change !== "deleted") return
    if (count === 0) setImmediate(() => (count = 0))
    countMax = Math.max(countMax, ++count)
  }
  return () => countMax
}

it.each([false, true])("removes very many transient bindings after their exchange, in steps (durable: %s)", async (durable) => {
  const { declare, host } = await start()
  await outcomeOf((done) => host.declareExchange(directExchange("events", durable), done))
  await declare("jobs")
  bindMany(host, "events", "jobs", 7000)
  const mostInOneTurn = watchDeletions(host)
  const deleted = outcomeOf((done) => host.deleteExchange("events", false, done))
  await outcomeOf((done) => host.declareExchange(directExchange("events"), done))
  expect([host.topology.bindingCount, host.topology.bindingsTo("queue", "jobs")]).toEqual([0, []])
  await deleted
  expect(mostInOneTurn()).toBeLessThan(4100)
})

it.each(["deleted", "ended"])("removes a queue at once that is %s, and its many bindings in steps", async (how) => {
  const { declare, host } = await start()
  await outcomeOf((done) => host.declareExchange({ ...directExchange("events"), autoDelete: true }, done))
  const [hosted, first] = [await declare("jobs"), host.exchangeNamed("events")]
  bindMany(host, "events", "jobs", 7000)
  const mostInOneTurn = watchDeletions(host)
  if (how === "ended") host.ended(hosted.queue)
  else host.deleteQueue(hosted, () => {})
  expect(host.topology.queue("jobs")).toBeUndefined()
  await Promise.all([declare("jobs"), outcomeOf((done) => host.declareExchange(first.declaration, done))])
  expect([host.topology.bindingCount, first.isDeleted, host.exchangeNamed("events").isDeleted]).toEqual([0, true, false])
  expect(mostInOneTurn()).toBeLessThan(4100)
})

it.each(["x-consistent-hash", "x-modulus-hash", "x-random"])("lets %s choose no queue that has ended", async (type) => {
  const { declare, host } = await start()
  await outcomeOf((done) => host.declareExchange({ ...directExchange("shares"), type }, done))
  const [ending, staying] = [await declare("ending"), await declare("staying")]
  for (const destination of ["ending", "staying"])
    host.bind({ source: "shares", destination, destinationKind: "queue", routingKey: "1", arguments: emptyTable }, () => {})
  bindMany(host, "amq.direct", "ending", 5001)
  host.ended(ending.queue)
  expect(host.exchangeNamed("shares").bindingsByKey.size).toBe(2)
  for (let at = 0; at < 20; at++) {
    const { queues } = findRoute(host.topology, host.exchangeNamed("shares"), { routingKey: `k${at}` } as Routed)
    expect(queues.map(({ name }) => name)).toEqual([staying.definition.name])
  }
})

it("lists the bindings to a queue and an exchange of one name without copying them all", async () => {
  const { declare, host, hosts } = await start()
  await declare("jobs")
  await outcomeOf((done) => host.declareExchange(directExchange("jobs"), done))
  bindMany(host, "amq.direct", "jobs", 9000)
  const ends = { source: "amq.fanout", destination: "jobs", destinationKind: "exchange" } as const
  host.bind({ ...ends, routingKey: "last", arguments: emptyTable }, () => {})
  const copy = vi.spyOn(host.topology, "bindingsTo")
  const keysOf = async (query: string) => {
    const request = HttpServerRequest.fromWeb(new Request(`http://admin/amqp/bindings?${query}`))
    const answer = dispatch(AmqpResource.handlers).pipe(
      Effect.provideService(HttpServerRequest.HttpServerRequest, request),
      Effect.provideService(AmqpServer, { hosts } as never),
      Effect.provide(MetadataStore.layerMemory())
    ) as Effect.Effect<HttpServerResponse.HttpServerResponse>
    const listed = await HttpServerResponse.toWeb(await Effect.runPromise(answer)).json()
    return (listed as ReadonlyArray<{ readonly routingKey: string }>).map(({ routingKey }) => routingKey)
  }
  expect(await keysOf("destination=jobs")).toEqual([...Array.from({ length: 9000 }, (_, at) => `k${at}`), "last"])
  expect(await keysOf("destination=jobs&limit=2")).toEqual(["k0", "k1"])
  expect(await keysOf("destination=jobs&source=amq.fanout")).toEqual(["last"])
  expect(copy.mock.calls).toEqual([])
})

/** Returns a function that tells the length of the longest copy of a map's values. */
const watchCopies = (): (() => number) => {
  const copy = vi.spyOn(LargeMap.prototype, "valueArray")
  onTestFinished(() => copy.mockRestore())
  return () => Math.max(0, ...copy.mock.results.map(({ value }) => (value as ReadonlyArray<unknown>).length))
}

const bindingTo = (destinationKind: "queue" | "exchange", routingKey: string, given: FieldTable = emptyTable) =>
  ({ source: "amq.direct", destination: "jobs", destinationKind, routingKey, arguments: given }) as const

/** Declares a queue or an exchange with the name `jobs`, and binds it 6,000 times. */
const startWithBound = async (kind: "queue" | "exchange", durable: boolean) => {
  const started = await start()
  const { declare, host } = started
  if (kind === "queue") await declare("jobs", durable)
  else await outcomeOf((done) => host.declareExchange(directExchange("jobs", durable), done))
  for (let part = 0; part < 60; part++) {
    const bound: Array<Promise<unknown>> = []
    host.bindTogether(() => {
      for (let at = 0; at < 100; at++) bound.push(outcomeOf((done) => host.bind(bindingTo(kind, `${part}.${at}`), done)))
    })
    await Promise.all(bound)
  }
  return started
}

it.each([
  ["queue", false],
  ["queue", true],
  ["exchange", false],
  ["exchange", true]
] as const)("deletes the %s without copying its many bindings (durable: %s)", async (kind, durable) => {
  const { host, storedCount, writes } = await startWithBound(kind, durable)
  const longestCopy = watchCopies()
  const remove = () =>
    outcomeOf<unknown>((done) =>
      kind === "queue" ? host.deleteQueue(host.queueNamed("jobs", {}), done) : host.deleteExchange("jobs", false, done)
    )
  writes.failing = writes.count + 1
  if (durable) await expect(remove()).rejects.toThrow("no leader")
  expect(host.topology.bindingCount).toBe(6000)
  await remove()
  await vi.waitUntil(() => storedCount() === 0, { timeout: 10_000 })
  expect([host.topology.bindingCount, longestCopy()]).toEqual([0, 0])
})

it.each(["alone", "during its deletion"])(
  "deletes all stored bindings of a queue that ends %s, after a failed write",
  async (when) => {
    const { declare, host, storedCount, writes } = await startWithBound("queue", true)
    const hosted = host.queueNamed("jobs", {})
    writes.failing = writes.count + 2
    if (when !== "alone") host.deleteQueue(hosted, () => {})
    host.ended(hosted.queue)
    await vi.waitUntil(() => writes.count >= writes.failing && host.topology.bindingCount === 0, { timeout: 10_000 })
    await declare("jobs", true)
    expect(storedCount()).toBe(1)
  }
)

it("finds and removes a binding for AMQP 1.0 in steps, with the rights that the client has at the end", async () => {
  const { host } = await startWithBound("queue", false)
  const [plain, special] = [bindingTo("queue", "0.0"), bindingTo("queue", "0.0", tableOf({ size: long(1) }))]
  host.bind(special, () => {})
  let mayRead = true
  const connection = { refused: () => new AmqpError("accessRefused", "read access to exchange refused") }
  const client = { connection, host, rights: { read: () => mayRead, write: () => true } }
  const ask = (method: string, target: string) =>
    new Promise((resolve) => manage({ client, peer: { output: {} } } as never, { method, target, body: nil }, resolve))
  const longestCopy = watchCopies()
  slowClock()

  const listed = ask("GET", "/bindings?src=amq.direct&dstq=jobs&key=0.0")
  host.unbind(plain, () => {})
  host.bind(plain, () => {})
  const locations = JSON.stringify(((await listed) as Response).body).match(/\/bindings\/[^"]+/g) ?? []
  expect(locations).toHaveLength(2)
  const [ofPlain = "", ofSpecial = ""] = locations

  const refused = ask("DELETE", ofSpecial)
  mayRead = false
  expect([await refused, host.topology.bindingCount]).toMatchObject([{ condition: "amqp:unauthorized-access" }, 6001])
  mayRead = true
  expect([await ask("DELETE", ofSpecial), host.topology.bindingCount]).toEqual([{ status: 204 }, 6000])
  const search = vi.spyOn(host.topology, "eachBindingTo")
  expect([await ask("DELETE", ofPlain), host.topology.bindingCount]).toEqual([{ status: 204 }, 5999])
  expect([search.mock.calls.length, longestCopy()]).toEqual([0, 0])
})

it("gives a stored successor none of the bindings that are still to be removed", async () => {
  const { declare, host } = await start()
  await outcomeOf((done) => host.declareExchange(directExchange("events"), done))
  await declare("jobs")
  bindMany(host, "events", "jobs", 7000)
  host.deleteExchange("events", false, () => {})
  host.apply({ change: "put", definition: { kind: "exchange", exchange: directExchange("events", true) } })
  bindMany(host, "events", "jobs", 1)
  for (let turn = 0; turn < 5; turn++) await new Promise(setImmediate)
  expect([host.topology.bindingCount, host.exchangeNamed("events").bindingsByKey.size]).toEqual([1, 1])
})

it.each(["connection", "tenant"])("removes the many queues of a %s in steps, and frees their names at once", async (ending) => {
  const { declare, host } = await start()
  const owner = {}
  const fill = async (count: number) => {
    for (let at = 0; at < count; at++)
      await outcomeOf<HostedQueue>((done) => host.declareQueue(transientQueue(`q${at}`), owner, owner, done))
  }
  const end = () => (ending === "tenant" ? host.clear() : host.release(owner))
  await fill(300)
  bindMany(host, "amq.direct", "q0", 3000)
  end()
  expect([host.topology.queuesByName.size, host.topology.bindingCount]).toEqual([0, 0])

  await fill(600)
  bindMany(host, "amq.direct", "q0", 1)
  const mostInOneTurn = watchDeletions(host)
  end()
  expect(host.topology.queue("q1")).toBeUndefined()
  expect(() => host.queueNamed("q1", {})).toThrow("no queue")
  const successor = await declare("q0")
  await vi.waitUntil(() => host.topology.queuesByName.size === 1)
  expect([host.topology.hosted("q0") === successor, host.topology.bindingCount]).toEqual([true, 0])
  expect(mostInOneTurn()).toBeLessThan(300)
})

it("answers a change of a policy when all queues follow it, also if another change comes meanwhile", async () => {
  const { declare, host } = await start()
  for (let at = 0; at < 200; at++) await declare(`q${at}`)
  const limits = () => new Set(Array.from(host.topology.queuesByName.values(), ({ queue }) => queue.settings.lengthMax))
  const apply = (lengthMax: number) => {
    const definition = tableOf({ "max-length": long(lengthMax) })
    const policy = { name: "all", pattern: "", appliesTo: "queues", priority: 0, definition } as const
    return outcomeOf((done) => host.apply({ change: "put", definition: { kind: "policy", policy } }, done))
  }
  slowClock()
  void apply(1)
  expect(limits()).toEqual(new Set([1, undefined]))
  await apply(2)
  expect(limits()).toEqual(new Set([2]))
})

it.each([checkPolicyTargets, checkPolicyRetention])(
  "checks a policy in few turns if its queues take little time",
  async (check) => {
    const { declare, host } = await start()
    for (let at = 0; at < 3000; at++) await declare(`q${at}`)
    const policy = {
      name: "all",
      pattern: ".*",
      appliesTo: "queues",
      priority: 0,
      definition: tableOf({ expires: long(9) })
    } as const
    const { queuesByName } = host.topology
    const [queues, visitedInTurns] = [[...queuesByName.values()], new Set<number>()]
    let turn = 0
    vi.spyOn(queuesByName, "values").mockImplementation(function* () {
      for (const queue of queues) {
        visitedInTurns.add(turn)
        yield queue
      }
    } as never)
    slowClock(0.01)
    const checked = Effect.runFork(
      check(host, policy, policy).pipe(
        Effect.provideService(HttpServerRequest.ParsedSearchParams, {}),
        Effect.provide(MetadataStore.layerMemory())
      ) as Effect.Effect<void, unknown>
    )
    for (; checked.pollUnsafe() === undefined; turn++) await new Promise(setImmediate)
    await Effect.runPromise(Fiber.join(checked))
    expect(visitedInTurns.size).toBeGreaterThan(1)
    expect(visitedInTurns.size).toBeLessThan(10)
  }
)

/** Connects a new mirror, which gets the definitions in steps. Resolves soon after the first of them. */
const connectMirror = async (host: VirtualHost, control: (received: FromHome) => void) => {
  const { time } = new QueueWorld()
  const linkTo = (peer: () => Pick<Wire<unknown, unknown>, "onFrame">) => ({
    peerNodeId: 2,
    peerAddress: "",
    saturated: false,
    send: (frame: Uint8Array) => peer().onFrame(frame),
    close: () => {}
  })
  const home = Object.assign(host, { mirrorsByEndpoint: new Map(), placementOf: ({ id }: HostedQueue) => ({ group: 1, id }) })
  const session: MirrorSession = new MirrorSession(
    linkTo(() => mirror),
    { time, open: (_, done) => done(home as unknown as HomeHost), isHome: () => true, reply: () => {} }
  )
  const mirror: Wire<FromMirror, FromHome> = new Wire<FromMirror, FromHome>(
    linkTo(() => session.wire),
    time,
    { control, closed: () => {} }
  )
  host.topology.watcher = (change, hosted) => session.changed(change, hosted)
  slowClock()
  mirror.control({ is: "hello", tenant: "default", knowsBehind: true, mirrorId: "mirror" })
  await Promise.resolve()
}

it("gives a new mirror the queues that exist when it is ready, whatever changed while it got them", async () => {
  const { declare, host } = await start()
  const declared: Array<HostedQueue> = []
  for (let at = 0; at < 200; at++) declared.push(await declare(`q${at}`))
  const idsByName = new Map<string, string | undefined>()
  let whenReady: ReadonlyMap<string, string | undefined> | undefined
  const control = (received: FromHome): void => {
    if (received.is === "ready") whenReady = new Map(idsByName)
    if ((received.is !== "put" && received.is !== "deleted") || received.definition.kind !== "queue") return
    if (received.is === "put") idsByName.set(received.definition.name, received.queue?.id)
    else idsByName.delete(received.definition.name)
  }
  await connectMirror(host, control)

  // The first of these has been sent, and the others have not.
  for (const at of [0, 150, 151]) host.deleteQueue(declared[at] as HostedQueue, () => {})
  await Promise.all([declare("q150"), declare("new")])
  expect(whenReady).toBeUndefined()
  await vi.waitUntil(() => whenReady)
  expect(whenReady).toEqual(new Map(Array.from(host.topology.queuesByName, ([name, { id }]) => [name, id])))
})

it("gives a new mirror the bindings in steps, and then those changes that came meanwhile", async () => {
  const { declare, host } = await start()
  await declare("jobs")
  const bindingOf = (source: string, routingKey: string) =>
    ({ source, destination: "jobs", destinationKind: "queue", routingKey, arguments: emptyTable }) as const
  const bind = (source: string, key: string) => outcomeOf((done) => host.bind(bindingOf(source, key), done))
  const unbind = (source: string, key: string) => outcomeOf((done) => host.unbind(bindingOf(source, key), done))
  const before: Array<string> = []
  for (const name of ["first", "second"]) {
    const exchange = { name, type: "direct", durable: false, autoDelete: false, internal: false, arguments: emptyTable }
    await outcomeOf((done) => host.declareExchange(exchange, done))
    for (let at = 0; at < 150; at++) {
      await bind(name, `k${at}`)
      before.push(`put ${name} k${at}`)
    }
  }
  const changes: Array<string> = []
  let whenReady: ReadonlyArray<string> | undefined
  await connectMirror(host, (received) => {
    if (received.is === "ready") whenReady = [...changes]
    if (received.is !== "put" && received.is !== "deleted") return
    const definition = fromSent(received.definition)
    if (definition.kind === "binding")
      changes.push(`${received.is} ${definition.binding.source} ${definition.binding.routingKey}`)
  })
  for (let turns = 0; changes.length === 0 && turns < before.length; turns++) await new Promise(setImmediate)

  // The first of these bindings has been sent, and the others have not.
  expect(changes[0]).toBe("put first k0")
  expect(changes.length).toBeLessThan(100)
  await Promise.all([unbind("first", "k0"), unbind("first", "k149"), unbind("second", "k5"), bind("second", "new")])
  await vi.waitUntil(() => whenReady)
  expect(whenReady).toEqual([...before, "deleted first k0", "deleted first k149", "deleted second k5", "put second new"])
})

const bindExchange = (host: VirtualHost, source: string, destination: string): void =>
  host.bind({ source, destination, destinationKind: "exchange", routingKey: "", arguments: emptyTable }, () => {})

it("removes the many transient exchanges of a tenant in steps, and gives their successors no bindings", async () => {
  const { host } = await start()
  const { topology } = host
  const count = 4000
  for (let at = 0; at < count; at++) host.declareExchange(directExchange(`x${at}`), () => {})
  for (const name of ["x3997", "x3998", "x3999"]) {
    bindExchange(host, "amq.fanout", name)
    bindExchange(host, name, "amq.direct")
  }
  const mostInOneTurn = watchDeletions(host)
  const announced: Array<string> = []
  topology.watcher = ({ change, definition }) => {
    if (definition.kind === "exchange") announced.push(`${change} ${definition.exchange.name}`)
  }
  host.clear()
  expect([...topology.exchangesByName.keys()].filter((name) => name.startsWith("x"))).toEqual([])

  host.apply({ change: "put", definition: { kind: "exchange", exchange: directExchange("x3999", true) } })
  await outcomeOf((done) => host.declareExchange(directExchange("x3998"), done))
  bindExchange(host, "amq.fanout", "x3998")
  await vi.waitUntil(() => announced.length === count + 2 && topology.bindingCount === 1, { interval: 1, timeout: 10_000 })
  expect(announced.filter((one) => /x399[89]/.test(one))).toEqual(["deleted x3999", "put x3999", "deleted x3998", "put x3998"])
  expect(topology.bindingsOf("exchange", "amq.fanout").map(({ destination }) => destination)).toEqual(["x3998"])
  expect(mostInOneTurn()).toBeLessThan(2100)
})

it.each(["transient", "exclusive"])("removes a tenant's bindings from durable exchanges to %s queues in steps", async (kind) => {
  const { host } = await start()
  const [owner, names] = [{}, ["a", "b", "c", "d"]]
  for (const name of names) {
    const queue = { ...transientQueue(name), durable: kind === "exclusive" }
    await outcomeOf((done) => host.declareExchange(directExchange(name, true), done))
    await outcomeOf<HostedQueue>((done) => host.declareQueue(queue, queue.durable ? owner : undefined, owner, done))
    bindMany(host, name, name, 2000)
  }
  const mostInOneTurn = watchDeletions(host)
  host.clear()
  for (const name of names)
    host.apply({ change: "deleted", definition: { kind: "exchange", exchange: host.exchangeNamed(name).declaration } })
  await vi.waitUntil(() => host.topology.bindingCount + host.topology.queuesByName.size === 0, { interval: 1, timeout: 10_000 })
  expect(mostInOneTurn()).toBeLessThan(2100)
})

it("removes a tenant's bindings from transient exchanges to durable queues in steps", async () => {
  const { declare, host } = await start()
  const queues = await Promise.all(["a", "b", "c", "d"].map((name) => declare(name, true)))
  host.declareExchange(directExchange("events"), () => {})
  for (const { definition } of queues) bindMany(host, "events", definition.name, 2000)
  const mostInOneTurn = watchDeletions(host)
  host.clear()
  for (const { definition } of queues) host.apply({ change: "deleted", definition: { kind: "queue", queue: definition } })
  await vi.waitUntil(() => host.topology.bindingCount === 0, { interval: 1, timeout: 10_000 })
  expect(mostInOneTurn()).toBeLessThan(2100)
})
