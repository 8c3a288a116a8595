/**
 * Deletions that race with declarations and bindings of the same name. The test decides when each write reaches the metadata.
 */
import { Controller } from "@effectmq/metadata/Controller"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { QueueMemory } from "@effectmq/queues/scheduling/QueueMemory"
import { noStorage } from "@effectmq/queues/QueueStorage"
import { Wire } from "@effectmq/queues/links/Wire"
import { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import { MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import type { FromHome, FromMirror, MirrorCall } from "@effectmq/schemas/rpc/HostLink"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as ManagedRuntime from "effect/ManagedRuntime"
import { expect, it, onTestFinished, vi } from "vitest"
import { emptyTable, long, tableOf } from "../src/codec/FieldTable.js"
import { definitionKey, Definitions, DefinitionsError, type DefinitionsService } from "../src/Definitions.js"
import type { QueueDefinition } from "../src/topology/Definition.js"
import type { HostedQueue } from "../src/topology/Topology.js"
import type { Done } from "../src/hosts/HostPorts.js"
import type { HomeHost } from "../src/cluster/HomeHost.js"
import { MirrorSession } from "../src/cluster/MirrorSession.js"
import { toSent } from "../src/cluster/sentDefinitions.js"
import * as MetadataDefinitions from "../src/MetadataDefinitions.js"
import { MessageQueue } from "../src/queue/MessageQueue.js"
import { declarationOf } from "../src/queue/QueueArguments.js"
import { VirtualHosts } from "../src/hosts/VirtualHosts.js"
import { messageOf, plainConsume, QueueWorld, TestConsumer } from "./QueueWorld.js"

const jobs: QueueDefinition = { name: "jobs", durable: true, autoDelete: true, arguments: emptyTable }
const events = { name: "events", type: "fanout", durable: true, autoDelete: true, internal: false, arguments: emptyTable }
const binding = {
  source: "events",
  destination: "jobs",
  destinationKind: "queue",
  routingKey: "",
  arguments: emptyTable
} as const

const outcomeOf = <A>(begin: (done: Done<A>) => void) =>
  new Promise<A>((resolve, reject) => begin((error, value) => (error === undefined ? resolve(value as A) : reject(error))))

const start = async () => {
  /** While it is defined, commands time out and are collected here. */
  let undelivered: Array<() => Promise<unknown>> | undefined
  const unreliable = Effect.map(Controller, (controller) =>
    Controller.of({
      leadership: () => undefined,
      submit: (command) => {
        if (undelivered === undefined) return controller.submit(command)
        undelivered.push(() => Effect.runPromise(controller.submit(command)))
        return Effect.fail(new MetadataUnavailable({ reason: "unknown", message: "the leader was lost" }))
      }
    })
  )
  const runtime = ManagedRuntime.make(
    MetadataDefinitions.layer.pipe(
      Layer.provide(Layer.effect(Controller, unreliable)),
      Layer.provide(MetadataStore.layerMemory())
    )
  )
  onTestFinished(() => runtime.dispose())
  const definitions = await runtime.runPromise(Definitions)
  const { time, turns } = new QueueWorld()
  let intercept: DefinitionsService["submit"] | undefined
  const hosts = new VirtualHosts({
    definitions: { ...definitions, submit: (...given) => (intercept ?? definitions.submit)(...given) },
    defaultTenant: "default",
    run: (effect) => void Effect.runFork(effect),
    random: () => 0,
    topics: () => Effect.succeed({ share: () => 0, delay: () => {}, follow: () => {} }),
    queues: {
      pressure: new WritePressure(),
      declaration: (definition) => declarationOf(definition),
      open: (_, declaration, host) =>
        Effect.promise(async () => new MessageQueue(declaration, host, turns, new QueueMemory(), noStorage))
    }
  })
  definitions.onChange((...change) => hosts.changed(...change))
  const host = await Effect.runPromise(hosts.open("default"))
  const declare = (definition = jobs, owner?: object) =>
    outcomeOf<HostedQueue>((done) => {
      host.declareQueue(definition, owner, owner ?? {}, done)
      time.endTick()
    })
  return {
    host,
    time,
    declare,
    declareExchange: () =>
      outcomeOf<void>((done) => {
        host.declareExchange(events, done)
        time.endTick()
      }),
    bind: () => outcomeOf<void>((done) => host.bind(binding, done)),
    stored: () => definitions.of("default")?.map((definition) => definitionKey(definition).split("/")[0]),
    cutOff: () => (undelivered = [] as NonNullable<typeof undelivered>),
    reconnect: () => void (undelivered = undefined),
    /** Holds the next write back. With `timesOut` its caller gets an error at once, and the write can still arrive. */
    holdNextWrite: (timesOut = false) =>
      new Promise<() => Promise<void>>((held) => {
        intercept = (...given) =>
          Effect.callback((resume) => {
            intercept = undefined
            held(() => Effect.runPromise(definitions.submit(...given)).then(() => resume(Effect.void)))
            if (timesOut) resume(Effect.fail(new DefinitionsError({ message: "no answer in time" })))
          })
      })
  }
}

const useOnce = ({ queue }: HostedQueue) => queue.consume(new TestConsumer(), plainConsume)?.cancel()

it.each([true, false])("a declaration in the tick of the last cancel makes a new queue (durable: %s)", async (durable) => {
  const { declare, host } = await start()
  const first = await declare({ ...jobs, durable })
  useOnce(first)
  const second = await declare({ ...jobs, durable })
  expect([first.isDeleted, second.isDeleted, host.queueNamed("jobs", undefined)]).toEqual([true, false, second])
  expect(second.id).not.toBe(first.id)
})

it.each([
  ["auto-delete", jobs],
  ["x-expires", { ...jobs, autoDelete: false, arguments: tableOf({ "x-expires": long(1000) }) }]
])("a declaration waits for the stored deletion of a queue that has ended by %s", async (_, definition) => {
  const { declare, holdNextWrite, stored, time } = await start()
  useOnce(await declare(definition))
  const held = holdNextWrite()
  time.endTick()
  time.advance(1000)
  time.endTick()
  const arrive = await held
  const declared = declare(definition)
  await arrive()
  expect([(await declared).isDeleted, stored()]).toEqual([false, ["queue"]])
})

it("a broken connection that is noticed after the next declaration does not end the queue before its client subscribes", async () => {
  const { declare, time } = await start()
  const pass = (durationMs: number) => {
    time.endTick()
    time.advance(durationMs)
    time.endTick()
  }
  const loseConsumerAfterDeclaration = async () => {
    const hosted = await declare()
    const lost = hosted.queue.consume(new TestConsumer(), plainConsume)
    await declare()
    lost?.cancel(true)
    pass(4000)
    return hosted
  }
  const resumed = await loseConsumerAfterDeclaration()
  expect(await declare()).toBe(resumed)
  pass(4000)
  expect(resumed.isDeleted).toBe(false)
  resumed.queue.consume(new TestConsumer(), plainConsume)?.cancel(true)
  time.endTick()
  expect(resumed.isDeleted).toBe(true)

  const abandoned = await loseConsumerAfterDeclaration()
  pass(1000)
  expect(abandoned.isDeleted).toBe(true)
})

it("a deletion that timed out is repeated by the next declaration, and does nothing when it arrives late", async () => {
  const { declare, holdNextWrite, host, stored, time } = await start()
  const bind = (routingKey: string) =>
    outcomeOf<void>((done) => host.bind({ ...binding, source: "amq.direct", routingKey }, done))
  const first = await declare()
  await Promise.all([bind("old"), bind("both")])
  const held = holdNextWrite(true)
  useOnce(first)
  time.endTick()
  const arrive = await held
  await new Promise(setImmediate)
  const second = await declare()
  await bind("both")
  await arrive()
  expect([second.isDeleted, stored(), host.topology.bindingCount]).toEqual([false, ["queue", "binding"], 1])
})

it.each(["exchange.delete", "queue.unbind"])("a late %s does not change the successor of its exchange", async (method) => {
  const { bind, declare, declareExchange, holdNextWrite, host, stored } = await start()
  await Promise.all([declare(), declareExchange()])
  await bind()
  const remove = () => outcomeOf<void>((done) => host.deleteExchange("events", false, done))
  const held = holdNextWrite(true)
  const failed = method === "exchange.delete" ? remove() : outcomeOf<void>((done) => host.unbind(binding, done))
  await expect(failed).rejects.toThrow("no answer in time")
  await remove()
  await declareExchange()
  await bind()
  await (await held)()
  expect([stored(), host.topology.bindingCount]).toEqual([["exchange", "queue", "binding"], 1])
})

it.each(["before", "after"])("a binding that is stored %s the deletion of its queue is not inherited", async (order) => {
  const { bind, declare, declareExchange, holdNextWrite, stored, time } = await start()
  const [first] = await Promise.all([declare(), declareExchange()])
  const heldBinding = holdNextWrite()
  const refused = expect(bind()).rejects.toThrow("no queue 'jobs'")
  const writes = [await heldBinding]
  const heldDeletion = holdNextWrite()
  useOnce(first)
  time.endTick()
  writes.push(await heldDeletion)
  for (const arrive of order === "before" ? writes : writes.reverse()) await arrive()
  await Promise.all([refused, declare()])
  expect(stored()).toEqual(["exchange", "queue"])
})

it("an auto-delete exchange that is declared after the last cancel of its last queue exists", async () => {
  const { bind, declare, declareExchange, host, stored } = await start()
  const [first] = await Promise.all([declare(), declareExchange()])
  await bind()
  const old = host.exchangeNamed("events")
  useOnce(first)
  await declareExchange()
  await declare()
  await bind()
  expect([old.isDeleted, stored()]).toEqual([true, ["exchange", "queue", "binding"]])
})

it("an auto-delete exchange stays for a binding that is being stored", async () => {
  const { bind, declare, declareExchange, holdNextWrite, host, stored } = await start()
  await Promise.all([declare(), declareExchange()])
  const other = { ...binding, routingKey: "other" }
  await outcomeOf<void>((done) => host.bind(other, done))
  const held = holdNextWrite()
  const bound = bind()
  const arrive = await held
  await outcomeOf<void>((done) => host.unbind(other, done))
  await Promise.all([arrive(), bound])
  expect(stored()).toEqual(["exchange", "queue", "binding"])
})

it("the deletion of a handle does not delete the next queue of its name", async () => {
  const { declare, host, stored } = await start()
  const first = await declare()
  await outcomeOf<number>((done) => host.deleteQueue(first, done))
  const second = await declare()
  await outcomeOf<number>((done) => host.deleteQueue(first, done))
  expect([second.isDeleted, stored()]).toEqual([false, ["queue"]])
})

it.each([
  ["is stored", false, [], [1, 2]],
  ["fails", true, [1, 2], []]
])("a message that arrives during a conditional deletion is answered when that %s", async (_, fails, accepted, refused) => {
  const { declare, holdNextWrite, host, time } = await start()
  const hosted = await declare({ ...jobs, autoDelete: false })
  const publisher = new QueueWorld()
  const held = holdNextWrite(fails)
  const deleted = outcomeOf<number>((done) => host.deleteQueue(hosted, done, { ifEmpty: true })).catch(() => {})
  time.endTick()
  hosted.queue.publish(messageOf(1), publisher, 1)
  const arrive = await held
  if (!fails) {
    const policy = { name: "all", pattern: ".*", appliesTo: "all", priority: 0, definition: emptyTable } as const
    host.apply({ change: "put", definition: { kind: "policy", policy } })
    time.endTick()
    expect([publisher.accepted, publisher.refused]).toEqual([[], []])
    await arrive()
  }
  await deleted
  hosted.queue.publish(messageOf(2), publisher, 2)
  time.endTick()
  expect([publisher.accepted.sort(), publisher.refused.sort(), hosted.isDeleted]).toEqual([accepted, refused, !fails])
})

it.each([
  ["if-empty", "before", { ifEmpty: true }],
  ["if-unused", "after", { ifUnused: true }],
  ["no condition", "before", {}]
])(
  "a deletion with %s that timed out drops no confirmed message if it arrives %s its withdrawal",
  async (_, order, conditions) => {
    const { cutOff, declare, host, reconnect, stored, time } = await start()
    const hosted = await declare({ ...jobs, autoDelete: false })
    const publisher = new QueueWorld()
    const undelivered = cutOff()
    const failed = outcomeOf<number>((done) => host.deleteQueue(hosted, done, conditions))
    time.endTick()
    await expect(failed).rejects.toThrow("the leader was lost")
    hosted.queue.publish(messageOf(1), publisher, 1)
    time.endTick()
    if (order === "before") await undelivered[0]()
    reconnect()
    await vi.waitFor(() => {
      time.endTick()
      expect([...publisher.accepted, ...publisher.refused]).toEqual([1])
    })
    await undelivered[0]()
    expect([publisher.accepted, stored()]).toEqual(order === "before" ? [[], []] : [[1], ["queue"]])
  }
)

it("the home refuses a conditional deletion if a message has arrived since the caller's check", async () => {
  const { declare, host, stored, time } = await start()
  const hosted = await declare({ ...jobs, autoDelete: false })
  const publisher = new QueueWorld()
  const deleted = outcomeOf<number>((done) => host.deleteQueue(hosted, done, { ifEmpty: true }))
  hosted.queue.publish(messageOf(1), publisher, 1)
  time.endTick()
  await expect(deleted).rejects.toThrow("not empty")
  time.endTick()
  expect([publisher.accepted, stored()]).toEqual([[1], ["queue"]])
})

it("a mirror's calls for a deleted queue or exchange leave their successors alone", async () => {
  const { bind, declare, declareExchange, host, stored, time } = await start()
  const [queue] = await Promise.all([declare(), declareExchange()])
  const exchange = host.exchangeNamed("events")
  await outcomeOf<number>((done) => host.deleteQueue(queue, done))
  await outcomeOf<void>((done) => host.deleteExchange("events", false, done))
  await Promise.all([declare(), declareExchange()])
  await bind()

  const linkTo = (peer: () => Pick<Wire<never, never>, "onFrame">) => ({
    peerNodeId: 2,
    peerAddress: "",
    saturated: false,
    send: (frame: Uint8Array) => peer().onFrame(frame),
    close: () => {}
  })
  const home = Object.assign(host, { mirrorsByEndpoint: new Map(), placementOf: ({ id }: HostedQueue) => ({ group: 1, id }) })
  let answered = (_errorCode: string | undefined) => {}
  const session: MirrorSession = new MirrorSession(
    linkTo(() => mirror),
    { time, open: (_, done) => done(home as unknown as HomeHost), isHome: () => true, reply: () => {} }
  )
  const mirror: Wire<FromMirror, FromHome> = new Wire<FromMirror, FromHome>(
    linkTo(() => session.wire),
    time,
    {
      control: (received) => received.is === "answer" && answered(received.error?.code),
      closed: () => {}
    }
  )
  mirror.control({ is: "hello", tenant: "default", knowsBehind: true, mirrorId: "mirror" })
  const call = (request: MirrorCall) =>
    new Promise((resolve) => {
      answered = resolve
      mirror.control({ ...request, call: 1 })
    })
  const sent = (routingKey: string) => toSent({ kind: "binding", binding: { ...binding, routingKey } })
  expect([
    await call({ is: "delete-queue", name: "jobs", id: queue.id }),
    await call({ is: "delete-exchange", name: "events", id: exchange.id, ifUnused: false }),
    await call({ is: "unbind", definition: sent(""), destinationId: queue.id }),
    await call({ is: "put", definition: sent("late"), sourceId: exchange.id })
  ]).toEqual([undefined, undefined, undefined, "notFound"])
  expect(stored()).toEqual(["exchange", "queue", "binding"])

  // A mirror sends no id for an exchange that it has not heard of yet.
  await call({ is: "delete-exchange", name: "events", ifUnused: false })
  expect(stored()).toEqual(["queue"])
})

it("only one of two connections gets an exclusive queue that both declare at once", async () => {
  const { declare } = await start()
  const outcomes = await Promise.allSettled([declare(jobs, {}), declare(jobs, {})])
  expect(outcomes).toMatchObject([{ status: "fulfilled" }, { reason: { codeName: "resourceLocked" } }])
})

it("a deletion of which only the first command arrives leaves no half-bound exchange, and no binding for a successor", async () => {
  const { cutOff, declare, declareExchange, host, reconnect, stored } = await start()
  await Promise.all([declare(), declareExchange()])
  const keys = Array.from({ length: 300 }, (_, at) => `${at}`.padEnd(200, "k"))
  await Promise.all(keys.map((routingKey) => outcomeOf<void>((done) => host.bind({ ...binding, routingKey }, done))))
  const undelivered = cutOff()
  await expect(outcomeOf<void>((done) => host.deleteExchange("events", false, done))).rejects.toThrow("the leader was lost")
  expect(host.topology.bindingCount).toBe(keys.length)
  await undelivered[0]()
  expect([host.topology.exchange("events"), new Set(stored())]).toEqual([undefined, new Set(["queue", "binding"])])
  reconnect()
  await declareExchange()
  expect(stored()).toEqual(["exchange", "queue"])
})

it("stores the failed deletions of ended queues after the next deletion that succeeds", async () => {
  const { declare, holdNextWrite, host, stored } = await start()
  for (const name of ["first", "second"]) {
    const { queue } = await declare({ ...jobs, name })
    const failed = holdNextWrite(true)
    host.ended(queue)
    await failed
  }
  const { queue } = await declare()
  expect(stored()).toEqual(["queue", "queue", "queue"])
  host.ended(queue)
  await expect.poll(stored).toEqual([])
})
