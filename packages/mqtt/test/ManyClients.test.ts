/** All clients of a shard group are answered and disconnected in steps. */
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { MqttWorld } from "./support/MqttWorld.js"

const total = 200

/** Each look at the clock takes a millisecond, so a step has a fixed number of items. */
const countSteps = () => {
  let nowMs = 0
  const clock = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  onTestFinished(() => clock.mockRestore())
}

/** Lets the event loop turn until the count has reached the total. Returns the most that one turn has added. */
const mostInOneTurn = async (count: () => number, total: number) => {
  let most = count()
  for (let turns = 0; count() < total && turns < total; turns++) {
    const before = count()
    await new Promise(setImmediate)
    most = Math.max(most, count() - before)
  }
  await new Promise(setImmediate)
  expect(count()).toBe(total)
  return most
}

const withClients = async () => {
  const world = await MqttWorld.make()
  const connect = (clientId: string) => world.connect(clientId, { will: { topic: "wills", payload: Buffer.from(clientId) } })
  const clients = Array.from({ length: total - 1 }, (_, at) => connect(`device-${at}`))
  const last = connect("last")
  countSteps()
  return { last, world, closedCount: () => [...clients, last].filter(({ closed }) => closed).length }
}

it("a group that leaves serves no further packet, and disconnects its clients in steps", async () => {
  const { closedCount, last, world } = await withClients()
  world.tenants.close()
  const willsAtEnd = Effect.runPromise(Effect.map(world.tenants.disconnected, () => world.tenant.registry.wills.publishedCount))
  expect(last.closed).toBe(false)
  expect(last.publish("a", "x", { qos: 1, messageId: 1 })).toMatchObject([{ cmd: "disconnect", reasonCode: 0x8b }])
  expect(await mostInOneTurn(closedCount, total)).toBeLessThan(50)
  expect(await willsAtEnd).toBe(total)
})

it("after an outage, clients are disconnected in steps, and no will is published a second time meanwhile", async () => {
  const { closedCount, last, world } = await withClients()
  const { registry } = world.tenant
  const done = vi.fn()
  registry.wills.endMissed(world.time.nowMs(), (clientId) => clientId !== "device-100")
  registry.wills.whenPublished(done)
  expect([last.closed, done.mock.calls.length]).toEqual([false, 0])
  last.machine.onIdle()
  expect(await mostInOneTurn(closedCount, total)).toBeLessThan(50)
  await expect.poll(() => done.mock.calls.length).toBe(1)
  expect(registry.wills.publishedCount).toBe(1)
})

it("after an outage, a client that waits for its step gets no newer message and publishes none", async () => {
  const { closedCount, last, world } = await withClients()
  last.subscribe("news", { qos: 1 })
  const kept = world.connect("kept", { clean: false, properties: { sessionExpiryInterval: 60 } })
  kept.subscribe("news")
  world.tenant.registry.wills.endMissed(world.time.nowMs(), (clientId) => clientId !== "kept")
  kept.send({ cmd: "publish", topic: "news", payload: "after the gap", qos: 0, retain: false, dup: false })
  expect(last.closed).toBe(false)
  expect(last.publish("news", "after the will")).toMatchObject([{ cmd: "disconnect", reasonCode: 0x83 }])
  await mostInOneTurn(closedCount, total)
  world.settle()
  expect([kept.closed, kept.take().map((packet) => String(packet["payload"]))]).toEqual([false, ["after the gap"]])
})

it.each([
  ["sessions", { clean: false }],
  ["wills", { clean: true, will: { topic: "wills", payload: Buffer.from("gone") } }]
])("clients whose %s become durable together get their CONNACKs in steps", async (_, fields) => {
  const world = await MqttWorld.make()
  const clients = Array.from({ length: 800 }, () => world.client(4))
  for (const [at, client] of clients.entries())
    client.send({ cmd: "connect", protocolId: "MQTT", protocolVersion: 4, clientId: `device-${at}`, ...fields })
  world.time.endTick()
  for (const shard of world.shards) shard.commit()
  const takeConnacks = () => clients.flatMap((client) => client.take()).length
  const counts = [takeConnacks()]
  while (counts.length < 4) {
    world.time.endTurn()
    counts.push(takeConnacks())
  }
  expect(counts).toEqual([256, 256, 256, 32])
})

it.each([
  [300, 1, 256],
  [1, 300, 300]
])(
  "when %i clients have each sent %i SUBSCRIBEs, the turn of the write answers %i",
  async (length, requestCount, promptCount) => {
    const world = await MqttWorld.make()
    const durable = { clean: false, properties: { sessionExpiryInterval: 60 } }
    const clients = Array.from({ length }, (_, at) => world.connect(`device-${at}`, durable))
    for (const client of clients)
      for (let messageId = 1; messageId <= requestCount; messageId++)
        client.send({ cmd: "subscribe", messageId, subscriptions: [{ topic: "news", qos: 1 }] })
    const takeSubacks = () => clients.flatMap((client) => client.take()).length
    world.time.endTick()
    for (const shard of world.shards) shard.commit()
    expect(takeSubacks()).toBe(promptCount)
    world.settle()
    expect(takeSubacks()).toBe(300 - promptCount)
  }
)

it("a takeover publishes no will if the old connection's DISCONNECT still waits for its turn", async () => {
  const world = await MqttWorld.make()
  const old = world.connect("device", { will: { topic: "wills", payload: Buffer.from("gone") } })
  old.machine.connection.handleWaitingInput = () => old.send({ cmd: "disconnect" })
  world.connect("device")
  expect([old.closed, world.tenant.registry.wills.publishedCount]).toEqual([true, 0])
})

it("a takeover publishes no will if the old connection's DISCONNECT is still in a socket thread", async () => {
  const world = await MqttWorld.make()
  const old = world.connect("device", { will: { topic: "wills", payload: Buffer.from("gone") } })
  const fetchers: Array<() => void> = []
  Object.assign(old.machine.connection, { fetchInput: (done: () => void) => fetchers.push(done) })
  const next = world.connect("device")
  expect([old.closed, next.machine.state]).toEqual([false, "authenticating"])
  old.send({ cmd: "disconnect" })
  fetchers[0]()
  world.settle()
  expect([next.machine.state, world.tenant.registry.wills.publishedCount]).toEqual(["connected", 0])
})

it("messages that one slow write commits are acknowledged in steps, which keep up with new messages", async () => {
  const world = await MqttWorld.make({ sources: 1 })
  world.connect("reader", { clean: false, properties: { sessionExpiryInterval: 60 } }).subscribe("news", { qos: 1 })
  const clients = Array.from({ length: 100 }, (_, at) => world.connect(`device-${at}`))
  const publishAll = (messageId: number) => {
    for (const client of clients)
      client.send({ cmd: "publish", topic: "news", payload: "x", qos: 1, messageId, retain: false, dup: false })
    world.time.endTurn()
  }
  const takePubacks = () => clients.flatMap((client) => client.take()).length
  for (let messageId = 1; messageId <= 30; messageId++) publishAll(messageId)
  for (const shard of world.shards) shard.commit()
  expect(takePubacks()).toBe(1000)
  publishAll(31)
  expect(takePubacks()).toBe(1100)
  world.settle()
  expect(takePubacks()).toBe(1000)
})
