/** A tenant with many stored sessions serves before it has rebuilt them, and none of them misses a message. */
import { thresholds } from "@effectmq/runtime/Thresholds"
import * as Effect from "effect/Effect"
import { beforeAll, expect, it, vi } from "vitest"
import { MqttWorld, type WorldClient } from "./support/MqttWorld.js"
import { payloads } from "./support/payloads.js"

const persistent = { clean: false, properties: { sessionExpiryInterval: 1000 } } as const

beforeAll(() => {
  const usual = { ...thresholds }
  thresholds.sessionsAtOnce = 0
  return () => Object.assign(thresholds, usual)
})

/** The sessions `d0`, `d1`, ... have the filters, and have missed the messages of the backlog. */
const restarted = async (filters: ReadonlyArray<string>, backlog: ReadonlyArray<string> = ["old"]) => {
  const world = await MqttWorld.make({ sources: 1 })
  for (const [at, filter] of filters.entries()) {
    const client = world.connect(`d${at}`, persistent)
    client.subscribe(filter, { qos: 1 })
    client.cut()
  }
  for (const payload of backlog) world.connect("publisher").publish("news", payload, { qos: 1, messageId: 1 })
  return world.crash()
}

const dormantCount = (world: MqttWorld) => world.tenant.registry.sessionsByClientId.dormant?.size

const eventually = (world: MqttWorld, check: () => void, stepMs = 0) =>
  vi.waitFor(
    () => {
      world.advance(stepMs)
      world.settle()
      check()
    },
    { interval: 1, timeout: 20_000 }
  )

const received = async (world: MqttWorld, clientId: string) => {
  const client = world.connect(clientId, persistent)
  await eventually(world, () => expect(world.tenant.registry.get(clientId)?.outbound.feed?.isCurrent).toBe(true), 10)
  return payloads(client)
}

const sendNew = (client: WorldClient) =>
  client.send({ cmd: "publish", topic: "news", payload: "new", qos: 1, retain: false, dup: false, messageId: 1 })

it("rebuilds only the sessions that other clients depend on, and those that are asked for", async () => {
  const world = await restarted(["news", "news", "$share/g/news", "$own/news"])
  const { registry } = world.tenant
  expect([dormantCount(world), registry.size, registry.persistentCount]).toEqual([2, 4, 4])
  world.connect("d0", persistent)
  world.connect("other")
  world.restarted()
  expect(dormantCount(world)).toBe(1)
  expect(Array.from(registry.values(), ({ clientId }) => clientId).sort()).toEqual(["d0", "d1", "d2", "d3", "other"])
})

it("keeps the messages of a dormant session through a trim and another crash", async () => {
  const world = await restarted(["news"])
  world.connect("publisher").publish("news", "new", { qos: 1, messageId: 1 })
  for (let round = 0; round < 2; round++) {
    world.save()
    world.settle()
    await Effect.runPromise(world.tenant.space.maintain)
  }
  expect(dormantCount(world)).toBe(1)
  expect(await received(await world.crash(), "d0")).toEqual(["old", "new"])
})

it("does not bring back a dormant session that a clean start has ended", async () => {
  const world = await restarted(["news", "news"])
  world.connect("d0").cut()
  await eventually(world, () => expect(dormantCount(world)).toBeUndefined(), 500)
  expect([world.tenant.registry.size, (await world.crash()).tenant.registry.size]).toEqual([1, 1])
})

// A session with a backlog reads the log anyway, which would hide a missed delivery.
it.each<[number, Array<string>]>([
  [8, []],
  [8, ["old"]],
  [2200, []],
  [2200, ["old"]]
])(
  "one of %i sessions with the backlog %j gets a message once, at whatever point of its way it is rebuilt",
  async (count, backlog) => {
    // A broadcast that has begun does not reach a filter that is new to it.
    const world = await restarted(["news", "+", "news/#", "+/#", ...Array(count - 4).fill("news")], backlog)
    const { registry } = world.tenant
    for (let at = 6; at < count; at++) registry.get(`d${at}`)
    sendNew(world.connect("publisher"))
    for (let at = 0; at < 5; at++) {
      registry.get(`d${at}`)
      world.time.endTurn()
      if (at > 0) for (const shard of world.shards) shard.commit()
    }
    for (let at = 0; at < 7; at++) expect(await received(world, `d${at}`)).toEqual([...backlog, "new"])
  }
)

it("a session that is rebuilt in the middle of a broadcast reads that message from the log", async () => {
  // One turn of a broadcast reaches 4,000 offline sessions.
  const world = await restarted(["+", "news", ...Array(4500).fill("news")], [])
  const { registry, space } = world.tenant
  for (let at = 2; at < 4502; at++) registry.get(`d${at}`)
  sendNew(world.connect("publisher"))
  for (let turns = 0; space.log.routed(0) === 0 && turns < 10; turns++) {
    world.time.endTurn()
    for (const shard of world.shards) shard.commit()
  }
  expect([space.log.dispatched(0), space.log.routed(0), dormantCount(world)]).toEqual([0, 1, 2])
  registry.get("d0")
  world.settle()
  expect(await received(world, "d0")).toEqual(["new"])
})

it("counts each waiting message once, and then logs only the messages that have a subscriber", async () => {
  const world = await restarted(["news", "news"])
  const { registry, space } = world.tenant
  const publisher = world.connect("publisher")
  registry.get("d0")
  publisher.publish("news", "new", { qos: 1, messageId: 1 })
  await eventually(world, () => expect(space.log.counts[0]).toMatchObject({ reached: 2, until: 2 }), 500)
  expect(["d0", "d1"].map((id) => registry.get(id)?.outbound.queuedCount)).toEqual([2, 2])
  publisher.publish("unwanted", "x", { qos: 1, messageId: 2 })
  expect([space.log.dispatched(0), space.routes.subscriptionCount]).toEqual([2, 2])
})

it.each([
  [0, 1],
  [1, 0]
] as const)("a subscription that changes from QoS %i to %i before the commit gets the message once", async (before, qos) => {
  const world = await restarted(["news"])
  const [reader, publisher] = [world.connect("reader", persistent), world.connect("publisher")]
  reader.subscribe("news", { qos: before })
  sendNew(publisher)
  reader.send({ cmd: "subscribe", messageId: 2, subscriptions: [{ topic: "news", qos }] })
  world.settle()
  expect(payloads(reader)).toEqual(["new"])
})
