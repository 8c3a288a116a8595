/**
 * A node that catches up with very many changes of definitions at once.
 */
import { thresholds } from "@effectmq/runtime/Thresholds"
import { RouteTable } from "@effectmq/messaging/routing/core/RouteTable"
import { Message } from "@effectmq/messaging/messages/Message"
import { Controller } from "@effectmq/metadata/Controller"
import { type Delta, snapshotDeltaInSteps } from "@effectmq/metadata/core/image/Delta"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { finishAtOnce } from "@effectmq/runtime/scheduler/inSteps"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as ManagedRuntime from "effect/ManagedRuntime"
import { expect, it, onTestFinished, vi } from "vitest"
import { emptyTable } from "../src/codec/FieldTable.js"
import { Definitions } from "../src/Definitions.js"
import type { Definition, DefinitionChange } from "../src/topology/Definition.js"
import type { VirtualHost } from "../src/hosts/VirtualHost.js"
import * as MetadataDefinitions from "../src/MetadataDefinitions.js"
import * as Queues from "../src/Queues.js"
import { openTopics } from "../src/topics/SharedTopics.js"
import { VirtualHosts } from "../src/hosts/VirtualHosts.js"
import { messageOf } from "./QueueWorld.js"

const many = thresholds.definitionsAtOnce + 1
const queue: Definition = { kind: "queue", queue: { name: "jobs", durable: true, autoDelete: false, arguments: emptyTable } }
const bindingOf = (routingKey: string) =>
  ({ source: "amq.direct", destination: "jobs", destinationKind: "queue", routingKey, arguments: emptyTable }) as const
const bindingsOf = (count: number) =>
  Array.from({ length: count }, (_, at): Definition => ({ kind: "binding", binding: bindingOf(`k${at}`) }))

const start = async () => {
  const runtime = ManagedRuntime.make(Layer.merge(Queues.layerMemory, MetadataStore.layerMemory()))
  onTestFinished(() => runtime.dispose())
  const [metadata, controller, queues] = await runtime.runPromise(Effect.all([Metadata, Controller, Queues.Queues]))
  const listeners = new Set<(delta: Delta) => void>()
  let isCutOff = false
  metadata.onChange((delta) => {
    if (!isCutOff) for (const listener of listeners) listener(delta)
  })
  const onChange: typeof metadata.onChange = (listener) => {
    listeners.add(listener)
    return () => void listeners.delete(listener)
  }
  const overtaking: Array<() => Promise<void>> = []
  const beforeNextCommand = (writes: () => Promise<void>) => void overtaking.push(writes)
  const submit: typeof controller.submit = (command) => {
    const writes = overtaking.shift()
    return writes === undefined ? controller.submit(command) : Effect.andThen(Effect.promise(writes), controller.submit(command))
  }
  const ports = Layer.merge(
    Layer.succeed(Metadata, { ...metadata, onChange }),
    Layer.succeed(Controller, { submit, leadership: () => undefined })
  )
  const node = ManagedRuntime.make(Layer.provide(MetadataDefinitions.layer, ports))
  onTestFinished(() => node.dispose())
  const definitions = await node.runPromise(Definitions)
  const routes = new RouteTable(1)
  const watcher = { bound: vi.fn(), subscribed: () => {}, grouped: () => {} }
  routes.watcher = watcher
  const space = { routes, time: new ManualTime(), streams: {}, delayed: { startExchanges: () => {} } }
  const hosts = new VirtualHosts({
    definitions,
    defaultTenant: "default",
    run: (effect) => void Effect.runFork(effect),
    random: () => 0,
    topics: () => openTopics({ space: () => Effect.succeed(space) } as never, "default"),
    queues
  })
  definitions.onChange(
    (...change) => hosts.changed(...change),
    (large) => hosts.changedInSteps(large)
  )
  const write = async (change: DefinitionChange["change"], all: ReadonlyArray<Definition>) => {
    for (let at = 0; at < all.length; at += 200) {
      const changes = all.slice(at, at + 200).map((definition) => ({ change, definition }) as DefinitionChange)
      await Effect.runPromise(definitions.submit("default", changes))
    }
  }
  /** Returns the writes as one delta, which no listener has seen. */
  const missed = async (writes: () => Promise<void>) => {
    const before = metadata.image()
    isCutOff = true
    await writes()
    isCutOff = false
    return finishAtOnce(snapshotDeltaInSteps(before, metadata.image()))
  }
  const show = (delta: Delta) => {
    // Every look at the clock takes 0.1 ms, so that a step has a fixed number of items.
    let nowMs = performance.now()
    const clock = vi.spyOn(performance, "now").mockImplementation(() => (nowMs += 0.1))
    onTestFinished(() => clock.mockRestore())
    for (const listener of listeners) listener(delta)
  }
  await write("put", [queue])
  const open = () => Effect.runPromise(hosts.open("default"))
  return { beforeNextCommand, definitions, hosts, missed, open, routes, show, watcher, write }
}

/** Returns the value of `look` in each turn of the event loop until `isDone`. */
const eachTurn = async <A>(look: () => A, isDone: () => boolean) => {
  const seen = [look()]
  while (!isDone()) {
    await new Promise(setImmediate)
    seen.push(look())
  }
  return seen
}

const largestStep = (counts: ReadonlyArray<number>) =>
  Math.max(...counts.map((count, at) => Math.abs(count - (counts[at - 1] ?? count))))

it("reads no entry of a large delta while no virtual host is open", async () => {
  const { missed, show, write } = await start()
  const delta = await missed(() => write("put", bindingsOf(many)))
  const added = { size: delta.amqp.added.size, [Symbol.iterator]: vi.fn(() => delta.amqp.added.entries()) }
  show({ ...delta, amqp: { ...delta.amqp, added: added as unknown as Delta["amqp"]["added"] } })
  await new Promise(setImmediate)
  expect(added[Symbol.iterator]).not.toHaveBeenCalled()
})

it("applies a small delta at once", async () => {
  const { missed, open, show, write } = await start()
  const { topology } = await open()
  show(await missed(() => write("put", bindingsOf(thresholds.definitionsAtOnce))))
  expect(topology.bindingCount).toBe(thresholds.definitionsAtOnce)
})

it("applies a large delta in steps, before later changes and their answers", async () => {
  const { missed, open, show, write } = await start()
  const host = await open()
  const count = () => host.topology.bindingCount
  show(await missed(() => write("put", bindingsOf(many))))
  expect([count(), host.router.mayDropUnroutable]).toEqual([0, false])
  let countAtAnswer: number | undefined
  host.unbind(bindingOf("k999"), () => (countAtAnswer = count()))
  expect(largestStep(await eachTurn(count, () => countAtAnswer !== undefined))).toBeLessThan(500)
  expect(countAtAnswer).toBe(many - 1)
  await vi.waitFor(() => expect(host.router.mayDropUnroutable).toBe(true))
})

it("removes the bindings of a deleted queue in steps", async () => {
  const { definitions, missed, open, show, write } = await start()
  await write("put", bindingsOf(many))
  const { topology } = await open()
  show(await missed(() => write("deleted", definitions.of("default") ?? [])))
  const counts = await eachTurn(
    () => topology.bindingCount,
    () => topology.queuesByName.size === 0
  )
  expect([counts[0], counts.at(-1)]).toEqual([many, 0])
  expect(largestStep(counts)).toBeLessThan(500)
})

it("adds a binding before it removes the bindings that it replaces", async () => {
  const { missed, open, show, write } = await start()
  await write("put", bindingsOf(many))
  const { router, topology } = await open()
  const binding: Definition = { kind: "binding", binding: bindingOf("new") }
  show(await missed(() => write("put", [binding]).then(() => write("deleted", bindingsOf(many)))))
  const hasRoute = () =>
    topology.bindingCount === many || topology.bindingsTo("queue", "jobs").some((one) => one.routingKey === "new")
  expect(await eachTurn(hasRoute, () => router.mayDropUnroutable)).not.toContain(false)
  expect(topology.bindingCount).toBe(1)
})

it("deletes a queue with the bindings that its virtual host has yet to apply", async () => {
  const { definitions, missed, open, show, write } = await start()
  const host = await open()
  show(await missed(() => write("put", bindingsOf(many))))
  expect(await new Promise((resolve) => host.deleteQueue(host.queueNamed("jobs", undefined), resolve))).toBeUndefined()
  expect(host.topology.bindingCount).toBe(0)
  await vi.waitUntil(() => definitions.count?.("default") === 0, { timeout: 10_000 })
})

const exchangeOf = (autoDelete: boolean): Definition => ({
  kind: "exchange",
  exchange: { name: "orders", type: "direct", durable: true, autoDelete, internal: false, arguments: emptyTable }
})
const fromOrders: Definition = { kind: "binding", binding: { ...bindingOf("kept"), source: "orders" } }

it.each([
  { replaced: "queue", autoDelete: false, others: 0 },
  { replaced: "queue", autoDelete: false, others: many },
  { replaced: "queue", autoDelete: true, others: 0 },
  { replaced: "queue", autoDelete: true, others: many },
  { replaced: "exchange", autoDelete: false, others: 0 },
  { replaced: "exchange", autoDelete: true, others: many }
])("keeps the equal binding of a replaced $replaced (auto-delete $autoDelete, $others other changes)", async (given) => {
  const { definitions, missed, open, show, write } = await start()
  const exchange = exchangeOf(given.autoDelete)
  await write("put", [exchange, fromOrders])
  const { topology } = await open()
  const ends = () => [topology.queuesByName.get("jobs"), topology.exchange("orders")]
  const [oldQueue, oldExchange] = ends()
  const object = given.replaced === "queue" ? queue : exchange
  const writes = async () => {
    await write("deleted", [object, fromOrders])
    await write("put", [object, fromOrders, ...bindingsOf(given.others)])
  }
  show(await missed(writes))
  await open()
  // This write follows any deletion that the virtual host has asked for.
  await new Promise(setImmediate)
  await write("put", [queue])
  await vi.waitFor(() => expect(topology.bindingCount).toBe(given.others + 1))
  expect([oldQueue?.isDeleted, oldExchange?.isDeleted]).toEqual([object === queue, object === exchange])
  expect(definitions.count?.("default")).toBe(given.others + 3)
})

it("deletes an auto-delete exchange whose last binding goes in a large delta", async () => {
  const { missed, open, show, write } = await start()
  await write("put", [exchangeOf(true), fromOrders])
  const { topology } = await open()
  show(await missed(() => write("deleted", [fromOrders]).then(() => write("put", bindingsOf(many)))))
  await open()
  await vi.waitFor(() => expect(topology.exchange("orders")).toBeUndefined())
})

const deleteIfUnused = (host: VirtualHost) => new Promise((resolve) => host.deleteExchange("orders", true, resolve))

it("refuses to delete an exchange as unused while its binding waits to be applied", async () => {
  const { definitions, missed, open, show, write } = await start()
  await write("put", [exchangeOf(false)])
  const host = await open()
  show(await missed(() => write("put", [...bindingsOf(many), fromOrders])))
  await expect(deleteIfUnused(host)).rejects.toThrow("in use")
  expect(definitions.count?.("default")).toBe(many + 3)
})

it("refuses to delete an exchange as unused that was bound after a detached virtual host had read it", async () => {
  const { hosts, write } = await start()
  await write("put", [exchangeOf(false)])
  const host = await Effect.runPromise(hosts.detached("default"))
  await write("put", [fromOrders])
  await expect(deleteIfUnused(host)).rejects.toThrow("in use")
  await write("deleted", [fromOrders])
  expect(await deleteIfUnused(host)).toBeUndefined()
})

it("keeps an auto-delete exchange that loses a transient queue while a stored binding waits to be applied", async () => {
  const { definitions, missed, open, show, write } = await start()
  await write("put", [exchangeOf(true)])
  const [host, connection] = [await open(), {}]
  const own = { name: "own", durable: false, autoDelete: false, arguments: emptyTable }
  await new Promise((resolve) => host.declareQueue(own, connection, connection, resolve))
  await new Promise((resolve) => host.bind({ ...bindingOf("own"), source: "orders", destination: "own" }, resolve))
  show(await missed(() => write("put", [...bindingsOf(many), fromOrders])))
  host.release(connection)
  // This request waits for any deletion that has begun.
  await new Promise((resolve) => host.bind({ ...bindingOf("kept"), source: "orders" }, resolve))
  expect(definitions.count?.("default")).toBe(many + 3)
})

it("deletes an auto-delete exchange whose last queue ends while the virtual host is behind", async () => {
  const { missed, open, show, write } = await start()
  await write("put", [exchangeOf(true), fromOrders])
  const host = await open()
  const others = Array.from({ length: many }, (_, at): Definition => {
    return { kind: "binding", binding: { ...bindingOf(`k${at}`), destination: "amq.fanout", destinationKind: "exchange" } }
  })
  show(await missed(() => write("put", others)))
  host.ended(host.queueNamed("jobs", undefined).queue)
  await vi.waitUntil(() => host.topology.exchange("orders") === undefined, { timeout: 10_000 })
})

it("keeps one check for an auto-delete exchange that is unbound again and again while the virtual host is behind", async () => {
  const { missed, open, show, write } = await start()
  await write("put", [exchangeOf(true)])
  const [host, connection] = [await open(), {}]
  const own = { name: "own", durable: false, autoDelete: false, arguments: emptyTable }
  await new Promise((resolve) => host.declareQueue(own, connection, connection, resolve))
  show(await missed(() => write("put", [...bindingsOf(many), fromOrders])))
  const pass = vi.spyOn(host.router.gate, "pass")
  const binding = { ...bindingOf("own"), source: "orders", destination: "own" }
  for (let round = 0; round < 100; round++) {
    host.bind(binding, () => {})
    host.unbind(binding, () => {})
  }
  expect(pass).toHaveBeenCalledTimes(1)
})

it("keeps an auto-delete exchange whose binding is replaced during the restore", async () => {
  const { definitions, hosts, missed, open, show, write } = await start()
  show(await missed(() => write("put", [exchangeOf(true), fromOrders, ...bindingsOf(many)])))
  const opening = open()
  await new Promise(setImmediate)
  const next = { ...bindingOf("next"), source: "orders" }
  await Effect.runPromise(
    definitions.submit("default", [
      { change: "deleted", definition: fromOrders },
      { change: "put", definition: { kind: "binding", binding: next } }
    ])
  )
  expect(hosts.get("default")?.isRestoring).toBe(true)
  const host = await opening
  // This write follows any deletion that the virtual host has asked for.
  await new Promise((resolve) => host.bind(bindingOf("k0"), resolve))
  expect(definitions.count?.("default")).toBe(many + 3)
  expect(host.exchangeNamed("orders").bindingsByKey.valueArray()).toEqual([next])
})

it("lets a new client wait until the virtual host has caught up", async () => {
  const { missed, open, show, write } = await start()
  await open()
  show(await missed(() => write("put", bindingsOf(many))))
  expect((await open()).topology.bindingCount).toBe(many)
})

it("does not let a delayed answer undo a later change", async () => {
  const { definitions, missed, open, show, write } = await start()
  const host = await open()
  show(await missed(() => write("put", bindingsOf(many))))
  const policy = { name: "p", pattern: ".*", appliesTo: "all", priority: 0 } as const
  const limited = { ...policy, definition: new Map([["alternate-exchange", { type: "S", value: "other" } as const]]) }
  const stored: Definition = { kind: "policy", policy: limited }
  const answered = new Promise((resolve) => host.putPolicy(limited, resolve))
  await eachTurn(
    () => 0,
    () => definitions.find?.("default", stored) !== undefined
  )
  await new Promise(setImmediate)
  await write("deleted", [stored])
  expect(host.router.mayDropUnroutable).toBe(false)
  await Promise.all([answered, open()])
  expect(host.policies).toEqual([])
})

it("refuses a publisher and holds a dead letter while a binding waits to be applied", async () => {
  const { missed, open, show, write } = await start()
  const host = await open()
  const message = messageOf(1).withProperties(Buffer.alloc(2), "amq.direct", "k999")
  show(await missed(() => write("put", bindingsOf(many))))
  const settled = vi.fn()
  host.publish(host.exchangeNamed("amq.direct"), message, false, { settled }, 1)
  host.deadLetter({ message, routingKeys: ["k999"], mayEnter: () => true }, { settled }, 2)
  await vi.waitFor(() => expect(settled).toHaveBeenCalledTimes(2))
  expect(settled.mock.calls.map(([tag, isAccepted]) => [tag, isAccepted])).toEqual([
    [1, false],
    [2, true]
  ])
})

it.each(["applied", "restored"])("routes an MQTT message by a binding that waits to be %s", async (how) => {
  const { missed, open, routes, show, watcher, write } = await start()
  if (how === "applied") await open()
  const late: Definition = { kind: "queue", queue: { name: "late", durable: true, autoDelete: false, arguments: emptyTable } }
  const binding: Definition = { kind: "binding", binding: { ...bindingOf("a.b"), source: "amq.topic", destination: "late" } }
  show(await missed(() => write("put", [...bindingsOf(many), late, binding])))
  const opening = open()
  await new Promise(setImmediate)
  expect(watcher.bound.mock.calls).toEqual([["#", 1]])
  const message = new Message("a/b", Buffer.from("x"), 0, 1, 1, false, undefined, 0, 0, "device", undefined)
  const takes = routes.route("a/b").streams.map(({ taker }) => new Promise((done) => taker?.take(message, { done })))
  expect(await Promise.all(takes)).toEqual([undefined])
  expect((await opening).topology.queue("late")?.counts().ready).toBe(1)
  expect([routes.route("other").streams, watcher.bound.mock.lastCall]).toEqual([[], ["#", -1]])
})

it("removes the changed bindings of a replaced queue in steps", async () => {
  const { missed, open, show, write } = await start()
  await write("put", bindingsOf(many))
  const { router, topology } = await open()
  const again = Array.from({ length: many }, (_, at): Definition => {
    return { kind: "binding", binding: { ...bindingOf(`k${at}`), binders: [{ clientId: "other" }] } }
  })
  show(await missed(() => write("deleted", [queue, ...bindingsOf(many)]).then(() => write("put", [queue, ...again]))))
  let countAtDeletion: number | undefined
  topology.observer = ({ change, definition }) => {
    if (change === "deleted" && definition.kind === "queue") countAtDeletion = topology.bindingCount
  }
  await vi.waitUntil(() => router.gate.isOpen, { timeout: 10_000 })
  expect([countAtDeletion, topology.bindingCount]).toEqual([0, many])
})

it("refuses to delete an exchange as unused if another node's binding is stored between the check and the deletion", async () => {
  const { beforeNextCommand, definitions, open, write } = await start()
  await write("put", [exchangeOf(false)])
  const host = await open()
  beforeNextCommand(() => write("put", [fromOrders]))
  expect(await deleteIfUnused(host)).toMatchObject({
    code: 406,
    message: expect.stringContaining("'orders' in vhost '/' in use")
  })
  expect([definitions.count?.("default"), host.topology.exchange("orders")?.bindingsByKey.size]).toEqual([3, 1])
})

it("keeps an auto-delete exchange that another node binds while its deletion is on its way", async () => {
  const { beforeNextCommand, definitions, open, write } = await start()
  const kept = { ...bindingOf("kept"), source: "orders" }
  await write("put", [exchangeOf(true), fromOrders])
  const host = await open()
  beforeNextCommand(async () => beforeNextCommand(() => write("put", [{ kind: "binding", binding: kept }])))
  await write("deleted", [fromOrders])
  // This request waits for the deletion.
  expect(await new Promise((resolve) => host.bind({ ...kept, routingKey: "later" }, resolve))).toBeUndefined()
  expect(definitions.count?.("default")).toBe(4)
})

it("deletes an exchange as unused, together with a stored binding whose queue is gone", async () => {
  const { definitions, open, write } = await start()
  const binding = { ...bindingOf("k"), source: "orders", destination: "gone" }
  const host = await open()
  await write("put", [exchangeOf(false), { kind: "binding", binding }])
  expect(await deleteIfUnused(host)).toBeUndefined()
  expect(definitions.count?.("default")).toBe(1)
})

const toOrders: Definition = {
  kind: "binding",
  binding: { ...bindingOf("k"), destinationKind: "exchange", destination: "orders" }
}
const deleteOrders = (host: VirtualHost) => new Promise((resolve) => host.deleteExchange("orders", false, resolve))
const deleteJobs = (host: VirtualHost) => new Promise((resolve) => host.deleteQueue(host.queueNamed("jobs", undefined), resolve))

it.each([
  { end: "source", binding: fromOrders, remove: deleteOrders, left: "queue" },
  { end: "destination exchange", binding: toOrders, remove: deleteOrders, left: "queue" },
  { end: "queue", binding: fromOrders, remove: deleteJobs, left: "exchange" }
])("removes another node's binding that is stored just before the deletion of its $end", async ({ binding, left, remove }) => {
  const { beforeNextCommand, definitions, open, write } = await start()
  await write("put", [exchangeOf(false)])
  const host = await open()
  beforeNextCommand(() => write("put", [binding]))
  expect(await remove(host)).toBeUndefined()
  await vi.waitFor(() => expect(definitions.of("default")?.map(({ kind }) => kind)).toEqual([left]))
})

it("leaves that binding to an exchange that another node has declared and bound again meanwhile", async () => {
  const { beforeNextCommand, definitions, open, write } = await start()
  await write("put", [exchangeOf(false)])
  const host = await open()
  beforeNextCommand(async () => {
    await write("put", [fromOrders])
    beforeNextCommand(() => write("put", [exchangeOf(false), fromOrders]))
  })
  expect(await deleteOrders(host)).toBeUndefined()
  expect([definitions.count?.("default"), host.topology.exchange("orders")?.bindingsByKey.size]).toEqual([3, 1])
})

const toGone: Definition = { kind: "binding", binding: { ...bindingOf("k"), destination: "gone" } }

it("removes the bindings that a failed home has left without an end, apart from those of the broker's own exchanges", async () => {
  const { definitions, open, write } = await start()
  const ofEvents: Definition = { kind: "binding", binding: { ...bindingOf("k"), source: "amq.rabbitmq.event" } }
  await write("put", [fromOrders, toOrders, toGone, ofEvents])
  await open()
  expect(definitions.of("default")?.filter(({ kind }) => kind === "binding")).toEqual([ofEvents])
})

it("leaves such a binding to an exchange that another node declares and binds during the restore", async () => {
  const { beforeNextCommand, definitions, open, write } = await start()
  await write("put", [fromOrders])
  beforeNextCommand(() => write("put", [exchangeOf(false), fromOrders]))
  const host = await open()
  expect([definitions.count?.("default"), host.topology.exchange("orders")?.bindingsByKey.size]).toEqual([3, 1])
})

const declareQueue = (host: VirtualHost, name: string) =>
  new Promise((done) => host.declareQueue({ name, durable: true, autoDelete: false, arguments: emptyTable }, undefined, {}, done))

it("gives no such binding to an exchange or queue that another node declares before the restore", async () => {
  const { definitions, hosts, write } = await start()
  await write("put", [fromOrders, toOrders, toGone])
  const host = await Effect.runPromise(hosts.detached("default"))
  const exchange = {
    name: "orders",
    type: "direct",
    durable: true,
    autoDelete: false,
    internal: false,
    arguments: emptyTable
  } as const
  expect([await new Promise((done) => host.declareExchange(exchange, done)), await declareQueue(host, "gone")]).toEqual([
    undefined,
    undefined
  ])
  expect(definitions.of("default")?.map(({ kind }) => kind)).toEqual(["exchange", "queue", "queue"])
})

it("gives a successor no such binding whose removal the store has ignored during the restore", async () => {
  const { beforeNextCommand, definitions, open, write } = await start()
  await write("put", [fromOrders, toGone])
  beforeNextCommand(() => write("put", [exchangeOf(false), fromOrders]))
  expect(await declareQueue(await open(), "gone")).toBeUndefined()
  expect(definitions.of("default")?.filter(({ kind }) => kind === "binding")).toEqual([fromOrders])
})

it("does not remove such bindings again before a declaration", async () => {
  const { definitions, open, write } = await start()
  await write("put", bindingsOf(60))
  await write("deleted", [queue])
  const submit = vi.spyOn(definitions, "submit")
  expect(await declareQueue(await open(), "jobs")).toBeUndefined()
  expect(submit.mock.calls.map(([, changes]) => changes.length)).toEqual([60, 1])
})
