/** A message for very many subscribers is delivered in steps, and nothing is lost, repeated or reordered between them. */
import { headerName } from "@effectmq/schemas/record/Headers"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { expect, it, onTestFinished, vi } from "vitest"
import { Session } from "../src/sessions/core/Session.js"
import { MqttWorld, type WorldClient } from "./support/MqttWorld.js"
import { payloads } from "./support/payloads.js"

const count = 2100
const persistent = { clean: false, properties: { sessionExpiryInterval: 1000 } } as const

const makeWorld = () => MqttWorld.make({ sources: 1 })

const fleet = (world: MqttWorld, options: Parameters<MqttWorld["connect"]>[1] = {}) =>
  Array.from({ length: count }, (_, at) => {
    const client = world.connect(`device-${at}`, options)
    client.subscribe("all/#", { qos: 1 })
    return client
  })

let nextId = 0
const send = (client: WorldClient, topic: string, payload: string, qos: 0 | 1 | 2 = 1) =>
  client.send({ cmd: "publish", topic, payload, qos, retain: false, dup: false, messageId: 1 + (nextId++ % 60_000) })

const outcomes = (clients: ReadonlyArray<WorldClient>) => [...new Set(clients.map((client) => payloads(client).join()))]

/** Ends the tick, and commits what it has appended. The tasks that this schedules wait for the next call. */
const turn = (world: MqttWorld) => {
  world.time.endTurn()
  for (const shard of world.shards) shard.commit()
}

const spyOn = (method: "deliver" | "deliverLogged") => {
  const spy = vi.spyOn(Session.prototype, method)
  onTestFinished(() => spy.mockRestore())
  return spy
}

it.each([
  ["clean", "deliver", {}],
  ["persistent", "deliverLogged", persistent]
] as const)("%s sessions get it in several turns, and its publisher is answered after the last", async (_, method, options) => {
  const world = await makeWorld()
  const clients = fleet(world, options)
  const publisher = world.connect("publisher")
  const deliveries = spyOn(method)
  send(publisher, "all/news", "a")
  for (let before = 0; deliveries.mock.calls.length < count; before = deliveries.mock.calls.length) {
    expect(publisher.take()).toEqual([])
    turn(world)
    expect(deliveries.mock.calls.length - before).toBeLessThanOrEqual(1000)
  }
  world.settle()
  expect(publisher.take()).toMatchObject([{ cmd: "puback" }])
  expect(outcomes(clients)).toEqual(["a"])
})

it.each([
  [0, {}],
  [1, {}],
  [2, {}],
  [1, persistent]
] as const)("later messages of QoS %i do not overtake it", async (qos, options) => {
  const world = await makeWorld()
  const clients = fleet(world, options)
  const few = clients.splice(0, 50)
  for (const client of few) client.subscribe("few", { qos: 1 })
  const publisher = world.connect("publisher")
  for (const [topic, payload] of Object.entries({ "all/1": "a", few: "b", "all/2": "c", "all/3": "d" }))
    send(publisher, topic, payload, qos)
  world.settle()
  expect([outcomes(few), outcomes(clients)]).toEqual([["a,b,c,d"], ["a,c,d"]])
})

it("a message does not overtake it after most subscribers have left, and one for others does not wait", async () => {
  const world = await makeWorld()
  const clients = fleet(world)
  const [first, second, third] = ["first", "second", "third"].map((name) => world.connect(name))
  third.subscribe("own")
  send(first, "all/news", "a", 0)
  for (const client of clients.splice(100)) client.send({ cmd: "unsubscribe", messageId: 1, unsubscriptions: ["all/#"] })
  expect(world.tenant.space.routes.hasCrowds).toBe(false)
  send(second, "all/news", "b", 0)
  send(third, "own", "c", 0)
  expect(payloads(third)).toEqual(["c"])
  world.settle()
  expect(outcomes(clients)).toEqual(["a,b"])
})

it("overlapping subscriptions make one delivery, and only those that existed at the publish count", async () => {
  const world = await makeWorld()
  const clients = fleet(world)
  for (const client of clients) client.subscribe("+/news", { qos: 0 }, { subscriptionIdentifier: 2 })
  const [special, late] = [clients[0], world.connect("late")]
  special.subscribe("all/news", { qos: 2 }, { subscriptionIdentifier: 3 })
  late.subscribe("all/news", { nl: true })
  send(late, "all/news", "a", 2)
  late.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic: "all/#", qos: 0 }] })
  for (const client of clients) client.send({ cmd: "unsubscribe", messageId: 1, unsubscriptions: ["all/#"] })
  world.settle()
  const got = (client: WorldClient) =>
    client
      .take()
      .flatMap((packet) => (packet.cmd === "publish" ? [`${packet.qos} ${packet.properties?.subscriptionIdentifier}`] : []))
  expect([got(special), got(late)]).toEqual([["2 3,2"], []])
  expect([...new Set(clients.slice(1).map((client) => got(client).join()))]).toEqual(["1 2"])
  expect(world.tenant.space.routes.route("all/news").direct).toHaveLength(count + 1)
})

it("a crash in the middle loses it for no session, although their progress was saved", async () => {
  const world = await makeWorld()
  fleet(world, persistent)
  const deliveries = spyOn("deliverLogged")
  send(world.connect("publisher"), "all/news", "a")
  turn(world)
  const { registry } = world.tenant
  for (const session of registry.values()) session.progressMoved()
  world.save()
  turn(world)
  expect(deliveries.mock.calls.length).toBeGreaterThan(0)
  expect(deliveries.mock.calls.length).toBeLessThan(count)
  const restarted = await world.crash()
  const clients = Array.from({ length: count }, (_, at) => restarted.connect(`device-${at}`, persistent))
  expect(outcomes(clients)).toEqual(["a"])
})

it("a restart counts the backlog of all sessions in several turns", async () => {
  const world = await makeWorld()
  const clients = fleet(world, persistent)
  clients[0].subscribe("few", { qos: 1 })
  for (const client of clients) client.cut()
  const publisher = world.connect("publisher")
  for (const topic of ["all/1", "few", "all/2", "all/3", "few"]) send(publisher, topic, topic)
  world.settle()
  const restarted = await world.crash()
  const backlogs = () => Array.from(restarted.tenant.registry.values(), ({ outbound }) => outbound.feed?.waitingCount)
  restarted.advance(250)
  expect(new Set(backlogs())).toEqual(new Set([1]))
  for (let rests = 0; rests < 5; rests++) {
    restarted.settle()
    restarted.advance(250)
  }
  expect(backlogs().sort()).toEqual([...Array.from({ length: count - 1 }, () => 3), 5])
  expect(payloads(restarted.connect("device-0", persistent))).toEqual(["all/1", "few", "all/2", "all/3", "few"])
})

it("clients that leave and return between the steps get every message once", async () => {
  const world = await makeWorld()
  for (const client of fleet(world, persistent).slice(1000)) client.cut()
  const publisher = world.connect("publisher")
  send(publisher, "all/1", "a")
  turn(world)
  send(publisher, "all/2", "b")
  const returned = Array.from({ length: count - 1000 }, (_, at) => {
    if (at % 300 === 0) turn(world)
    if (at === 600) send(publisher, "all/3", "c")
    const client = world.client()
    client.send({ cmd: "connect", clientId: `device-${1000 + at}`, keepalive: 0, ...persistent })
    return client
  })
  world.settle()
  world.advance(200)
  world.settle()
  expect(outcomes(returned)).toEqual(["a,b,c"])
})

it("reading the log for returning clients does not visit the other subscribers, and serves a limited number in a turn", async () => {
  const world = await makeWorld()
  for (const client of fleet(world, persistent)) client.cut()
  send(world.connect("publisher"), "all/news", "a")
  world.settle()
  const deliveries = spyOn("deliverLogged")
  expect(payloads(world.connect("device-0", persistent))).toEqual(["a"])
  expect(deliveries).toHaveBeenCalledTimes(1)
  const returned = Array.from({ length: count - 1 }, (_, at) => {
    const client = world.client()
    client.send({ cmd: "connect", clientId: `device-${1 + at}`, keepalive: 0, ...persistent })
    return client
  })
  for (let before = 1; before < count; before = deliveries.mock.calls.length) {
    world.time.advance(5)
    turn(world)
    expect(deliveries.mock.calls.length - before).toBeLessThanOrEqual(1000)
  }
  world.settle()
  expect(outcomes(returned)).toEqual(["a"])
})

it("a publisher that sends faster than the subscribers are served is paused until they have its messages", async () => {
  const world = await makeWorld()
  fleet(world)
  spyOn("deliver").mockImplementation(() => {})
  const { space } = world.tenant
  const congested = vi.spyOn(space.streams, "noteCongested")
  const publisher = world.connect("publisher")
  for (let sent = 0; sent < 2; sent++) send(publisher, "all/news", "a", 0)
  expect(congested).not.toHaveBeenCalled()
  for (let sent = 0; sent < 45; sent++) send(publisher, "all/news", "a".repeat(50_000), 0)
  const [name, queue] = congested.mock.calls[0]
  expect([name, queue.isCongested?.()]).toEqual(["publisher", true])
  world.settle()
  expect(queue.isCongested?.()).toBe(false)
})

it.each([0, 1] as const)(
  "a client that returns without its right to subscribe gets no waiting message of QoS %i",
  async (qos) => {
    let isAllowed = true
    const world = await MqttWorld.make({
      sources: 1,
      permissions: { publish: () => true, subscribe: (filter) => isAllowed || filter === "all/public" }
    })
    const clients = fleet(world, persistent).slice(0, 50)
    for (const client of clients) client.subscribe("all/public", { qos: 1 })
    for (const client of clients) client.cut()
    const publisher = world.connect("publisher")
    isAllowed = false
    send(publisher, "all/secret", "secret", qos)
    send(publisher, "all/public", "public", 1)
    turn(world)
    const returned = clients.map((_, at) => {
      const client = world.client()
      client.send({ cmd: "connect", clientId: `device-${at}`, keepalive: 0, ...persistent })
      return client
    })
    turn(world)
    world.settle()
    world.advance(200)
    world.settle()
    expect(outcomes(returned)).toEqual(["public"])
  }
)

it("a message of QoS 0 that expires while it waits is dropped [MQTT-3.3.2-5]", async () => {
  const world = await makeWorld()
  const clients = fleet(world)
  const publisher = world.connect("publisher")
  send(publisher, "all/news", "a", 0)
  for (const messageExpiryInterval of [1, 10]) {
    const [payload, properties] = [`${messageExpiryInterval} s`, { messageExpiryInterval }]
    publisher.send({ cmd: "publish", topic: "all/news", payload, qos: 0, retain: false, dup: false, properties })
  }
  world.time.setClock(2000)
  world.settle()
  expect(outcomes(clients)).toEqual(["a,10 s"])
})

it("a returning client reads older messages while a later one is being delivered", async () => {
  const world = await makeWorld()
  fleet(world, persistent)
  const reader = world.connect("reader", persistent)
  reader.subscribe("few", { qos: 1 })
  reader.cut()
  const publisher = world.connect("publisher")
  send(publisher, "few", "old")
  world.settle()
  const returned = world.client()
  returned.send({ cmd: "connect", clientId: "reader", keepalive: 0, ...persistent })
  const deliveries = spyOn("deliverLogged")
  send(publisher, "all/news", "a")
  send(publisher, "few", "new")
  for (let turns = 0; turns < 3; turns++) turn(world)
  expect(deliveries.mock.calls.length).toBeLessThan(count)
  expect(payloads(returned)).toEqual(["old"])
  world.settle()
  expect(payloads(returned)).toEqual(["new"])
})

it("the messages that have waited behind it are given out in several turns", async () => {
  const world = await makeWorld()
  fleet(world, persistent)
  const reader = world.connect("reader", persistent)
  reader.subscribe("few", { qos: 1 })
  reader.cut()
  const { log } = world.tenant.space
  const publishers = Array.from({ length: 40 }, (_, at) => world.connect(`publisher-${at}`))
  send(publishers[0], "all/news", "a")
  for (const [at, publisher] of publishers.entries()) {
    if (at % 10 === 0) turn(world)
    for (let sent = 0; sent < 75; sent++) send(publisher, "few", "b")
  }
  expect(log.dispatched(0)).toBe(0)
  for (let turns = 0; turns < 10; turns++) {
    const before = log.dispatched(0)
    world.time.endTurn()
    expect(log.dispatched(0) - before).toBeLessThanOrEqual(1501)
  }
  world.settle()
  expect(publishers.flatMap((publisher) => publisher.take())).toHaveLength(3001)
})

/** Appends to the log as another writer does. */
const appendElsewhere = (world: MqttWorld, ...topics: ReadonlyArray<string>) => {
  const builder = new RecordBatchBuilder()
  for (const topic of topics) builder.append(1, topic, Buffer.from(topic), [{ name: headerName.qos, value: "1" }])
  world.shard("__mqtt/0").append(builder.finish(), () => {})
}

it("records of another writer are delivered in steps, once and in order, also to clients that return meanwhile", async () => {
  const world = await makeWorld()
  const clients = fleet(world, persistent)
  const [first] = clients.splice(0, 1)
  first.subscribe("few", { qos: 1 })
  for (const client of clients.splice(-100)) client.cut()
  const publisher = world.connect("publisher")
  const deliveries = spyOn("deliverLogged")
  appendElsewhere(world, "all/1", "all/2", "few", "all/3")
  send(publisher, "all/4", "all/4")
  turn(world)
  expect(deliveries.mock.calls.length).toBeGreaterThan(0)
  expect(deliveries.mock.calls.length).toBeLessThan(count)
  for (let at = count - 100; at < count; at++) {
    if (at % 20 === 0) turn(world)
    clients.push(world.client())
    clients.at(-1)?.send({ cmd: "connect", clientId: `device-${at}`, keepalive: 0, ...persistent })
  }
  world.settle()
  world.advance(200)
  world.settle()
  expect([outcomes([first]), outcomes(clients)]).toEqual([["all/1,all/2,few,all/3,all/4"], ["all/1,all/2,all/3,all/4"]])
})

it("a client that catches up between two passes makes no session miss another writer's records", async () => {
  const world = await makeWorld()
  const clients = fleet(world, persistent)
  clients[0].cut()
  world.advance(1000)
  const topics = Array.from({ length: 20 }, (_, at) => `all/${at}`)
  appendElsewhere(world, ...topics)
  turn(world)
  clients[0] = world.client()
  clients[0].send({ cmd: "connect", clientId: "device-0", keepalive: 0, ...persistent })
  while (world.tenant.space.log.dispatched(0) === 0) turn(world)
  world.settle()
  expect(outcomes(clients)).toEqual([topics.join()])
})

it("a crash in the middle of another writer's record loses it for no session", async () => {
  const world = await makeWorld()
  fleet(world, persistent)
  appendElsewhere(world, "all/1")
  turn(world)
  for (const session of world.tenant.registry.values()) session.progressMoved()
  world.save()
  turn(world)
  expect(world.tenant.space.log.dispatched(0)).toBe(0)
  const restarted = await world.crash()
  expect(outcomes(Array.from({ length: count }, (_, at) => restarted.connect(`device-${at}`, persistent)))).toEqual(["all/1"])
})
