/** Work that must not visit all sessions in one turn, or at all. */
import { Message } from "@effectmq/messaging/messages/Message"
import { ClientLines } from "@effectmq/network/clients/core/ClientLines"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { Session } from "../src/sessions/core/Session.js"
import { droppingMax } from "../src/sessions/core/SessionPorts.js"
import { MqttWorld } from "./support/MqttWorld.js"

const persistent = { clean: false, properties: { sessionExpiryInterval: 1000 } } as const
const count = 2500

const withOfflineSessions = async (total = count) => {
  const world = await MqttWorld.make()
  const { registry } = world.tenant
  const client = { accepted: false, saturated: false, publish: () => true, pubrel() {}, followRate() {}, end() {} }
  const request = { version: 5, cleanStart: false, expirySeconds: 1000, will: undefined, user: undefined, address: "" } as const
  const open = (at: number) => registry.open({ ...request, clientId: `device-${at}` }, client)
  for (let at = 0; at < total; at++) registry.closed(open(at).session, client, "kicked", false)
  world.settle()
  return { open, registry, world }
}

it("sessions that expire together end in several turns", async () => {
  const { registry, world } = await withOfflineSessions()
  world.advance(1_001_000)
  expect(registry.size).toBeGreaterThan(0)
  world.settle()
  expect([registry.size, registry.sessionsExpired]).toEqual([0, count])
})

it("a session that waits for its deletion cannot be resumed, and its successor stays", async () => {
  const { open, registry, world } = await withOfflineSessions()
  registry.deleteAll()
  expect(registry.get(`device-${count - 1}`)).toBeDefined()
  expect(open(count - 1).present).toBe(false)
  world.settle()
  expect(registry.size).toBe(1)
})

it("a session follows a correction of the clock before its turn has come", async () => {
  const { open, registry, world } = await withOfflineSessions()
  world.time.setClock(5_000_000)
  world.advance(0)
  expect(open(count - 1).present).toBe(true)
  world.settle()
  world.advance(999_000)
  world.settle()
  expect(registry.size).toBe(count)
  world.advance(2000)
  world.settle()
  expect(registry.size).toBe(1)
})

it.each([
  ["expiry", (world: MqttWorld) => world.advance(1_001_000)],
  ["a correction of the clock", (world: MqttWorld) => world.time.setClock(5_000_000)]
])("%s waits for a slow write, so that the next write is small too", async (_, begin) => {
  // A turn that ends early would change which round takes which sessions.
  const stoppedClock = vi.spyOn(performance, "now").mockReturnValue(0)
  onTestFinished(() => stoppedClock.mockRestore())
  const total = 12_000
  const { world } = await withOfflineSessions(total)
  const written = vi.spyOn(Session.prototype, "takeGates")
  onTestFinished(() => written.mockRestore())
  begin(world)
  world.advance(0)
  const counts: Array<number> = []
  do {
    written.mockClear()
    for (const shard of world.shards) shard.commit()
    world.time.endTick()
    counts.push(written.mock.calls.length)
  } while (counts.at(-1) !== 0)
  expect(Math.max(...counts)).toBeLessThanOrEqual(6000)
  expect(counts.reduce((sum, one) => sum + one)).toBe(total)
})

it("sessions go on expiring while their writes are refused", async () => {
  const { registry, world } = await withOfflineSessions(12_000)
  for (const shard of world.shards) shard.broken = true
  world.advance(1_001_000)
  for (let seconds = 0; seconds < 10; seconds++) {
    world.settle()
    world.advance(1000)
  }
  expect(registry.size).toBe(0)
})

it("only a limited number of sessions wait for the log line about their dropped messages", async () => {
  const { registry, world } = await withOfflineSessions(droppingMax + 100)
  for (const session of registry.values()) session.lost(1, "retention")
  const lines = new ClientLines(() => 0)
  const asked = vi.spyOn(lines, "take")
  world.tenants.tellDropped(lines, () => {})
  expect(asked.mock.calls.length).toBe(droppingMax)
  expect(world.tenant.counters.droppedLost).toBe(droppingMax + 100)
})

it("a member of a shared subscription can leave with a very long queue", async () => {
  const total = 150_000
  const world = await MqttWorld.make({ mqtt: { queueMax: total, queueBytesMax: 2 ** 30, waitingBytesMax: 2 ** 30 } })
  const join = (clientId: string) => {
    const client = world.connect(clientId, { properties: { receiveMaximum: 1 } })
    client.subscribe("$share/workers/jobs", { qos: 1 })
    return client
  }
  const first = join("first")
  const message = new Message("jobs", Buffer.from("x"), 0, 1, 1, false, undefined, world.time.nowMs(), 0, "sender", undefined)
  for (let at = 0; at < total; at++) world.tenant.space.publish(message)
  join("second")
  first.cut()
  expect(world.tenant.counters.totals).toEqual({ inflight: 1, queued: total - 1 })
})

it("the totals are the sums over the sessions", async () => {
  const world = await MqttWorld.make()
  const { counters, registry } = world.tenant
  const expectTotals = (inflight: number, queued: number) => {
    const sum = (of: (session: Session) => number) => [...registry.values()].reduce((total, one) => total + of(one), 0)
    expect([sum(({ outbound }) => outbound.inflightCount), sum(({ outbound }) => outbound.queuedCount)]).toEqual([
      inflight,
      queued
    ])
    expect(counters.totals).toEqual({ inflight, queued })
  }
  const stored = world.connect("stored", { clean: false, properties: { sessionExpiryInterval: 1000, receiveMaximum: 1 } })
  const live = world.connect("live", { properties: { receiveMaximum: 1 } })
  for (const client of [stored, live]) client.subscribe("a", { qos: 1 })
  const publisher = world.connect("publisher")
  for (const messageId of [1, 2, 3]) publisher.publish("a", "x", { qos: 1, messageId })
  expectTotals(2, 4)
  for (const client of [stored, live]) client.cut()
  expectTotals(1, 2)
  world.connect("stored", persistent)
  expectTotals(3, 0)
  registry.kick("stored")
  publisher.publish("a", "x", { qos: 1, messageId: 4 })
  expectTotals(3, 1)
  registry.delete("stored")
  expectTotals(0, 0)
})

it("a trim asks all sessions only if the log can be trimmed further", async () => {
  const world = await MqttWorld.make({ sources: 1 })
  const { space } = world.tenant
  for (const name of ["a", "b", "c"]) {
    const client = world.connect(name, persistent)
    client.subscribe(name, { qos: 1 })
    client.cut()
  }
  const asked = vi.spyOn(Session.prototype, "lowestHeld")
  onTestFinished(() => asked.mockRestore())
  const trim = async () => {
    asked.mockClear()
    await Effect.runPromise(space.maintain)
    world.save()
    world.settle()
    return asked.mock.calls.length
  }
  expect([await trim(), await trim()]).toEqual([3, 0])
  world.connect("publisher").publish("b", "x", { qos: 1, messageId: 1 })
  // The checkpoint holds the log until it has been saved.
  expect([await trim(), await trim(), await trim(), space.log.start(0)]).toEqual([0, 4, 1, 0])
  world.tenant.registry.delete("b")
  expect([await trim(), await trim(), space.log.start(0)]).toEqual([4, 0, 1])
})

it("after a restart, a returning client reads only the part of the log that the count has found for it", async () => {
  const before = await MqttWorld.make({ sources: 1 })
  for (const name of ["few", "none", "many"]) {
    const client = before.connect(name, persistent)
    client.subscribe(name, { qos: 1 })
    client.cut()
  }
  const publisher = before.connect("publisher")
  for (const [at, topic] of ["many", "many", "few", "many", "few", "many"].entries())
    publisher.publish(topic, `${at}`, { qos: 1, messageId: 1 })
  const world = await before.crash()
  await expect
    .poll(() => {
      world.advance(10)
      world.settle()
      return world.tenant.registry.queuedCount
    })
    .toBe(6)
  const reads = vi.spyOn(world.tenant.space.log, "readOnce")
  onTestFinished(() => reads.mockRestore())
  expect([world.connect("none", persistent).take(), reads.mock.calls]).toEqual([[], []])
  expect(world.connect("few", persistent).take()).toMatchObject(["2", "4"].map((text) => ({ payload: Buffer.from(text) })))
  expect(reads.mock.calls[0]?.[1]).toBe(2)
})

it("the limit of unacknowledged bytes counts the memory of small messages", async () => {
  const world = await MqttWorld.make({ mqtt: { inflightMax: 1000, waitingBytesMax: 10_000 } })
  world.connect("reader", { properties: { receiveMaximum: 1000 } }).subscribe("a", { qos: 1 })
  const publisher = world.connect("publisher")
  for (let at = 0; at < 200; at++) publisher.publish("a", "x", { qos: 1, messageId: 1 })
  expect(world.tenant.counters.totals.inflight).toBe(136)
})

it("a session that has stored more messages in flight than the limit allows gets all of them after a restart", async () => {
  const mqtt = { inflightMax: 1000, inflightBytesMax: 1_000_000 }
  const world = await MqttWorld.make({ mqtt })
  const reading = { clean: false, properties: { ...persistent.properties, receiveMaximum: 1000 } }
  const reader = world.connect("reader", reading)
  reader.subscribe("a", { qos: 1 })
  const publisher = world.connect("publisher")
  const payloads = Array.from({ length: 250 }, (_, at) => String(at))
  for (const [at, payload] of payloads.entries()) {
    if (at === 200) reader.cut()
    publisher.publish("a", payload, { qos: 1, messageId: 1 })
  }
  world.save()
  world.settle()

  // The payloads fit into this limit, but not with the memory that keeps them.
  mqtt.inflightBytesMax = 10_000
  const restarted = await world.crash()
  expect(restarted.tenant.registry.get("reader")?.outbound.inflightCount).toBe(200)
  const back = restarted.connect("reader", reading)
  const received: Array<string> = []
  for (const packets = back.take(); packets.length > 0;) {
    const packet = packets.shift()
    if (packet?.cmd !== "publish") continue
    received.push(String(packet.payload))
    packets.push(...back.ask({ cmd: "puback", messageId: packet.messageId ?? 0 }))
  }
  expect(received).toEqual(payloads)
})

it("a save that is refused in its first round leaves all its sessions to the next one", async () => {
  const { registry, world } = await withOfflineSessions()
  const { store } = world.tenant
  const written = vi.spyOn(store, "progressChanged")
  const save = (isRefused: boolean) => {
    written.mockClear()
    for (const shard of world.shards) shard.broken = isRefused
    world.save()
    world.advance(1000)
    world.settle()
    return written.mock.calls.length
  }
  for (const session of registry.values()) store.progressMoved(session)
  expect(save(true)).toBeLessThan(count)
  registry.delete("device-0")
  expect([save(false), save(false)]).toEqual([count - 1, 0])
})

it("only sessions with a client or a will are visited for work on connections", async () => {
  const { registry, world } = await withOfflineSessions()
  const active = () => Array.from(registry.active, ({ clientId }) => clientId)
  const will = { topic: "a", payload: Buffer.from("x"), properties: { willDelayInterval: 10 } }
  world.connect("delayed", { ...persistent, will }).cut()
  for (const name of ["gone", "deleted", "stays"]) world.connect(name, { will })
  registry.kick("gone")
  registry.delete("deleted")
  expect(active()).toEqual(["delayed", "stays"])
  world.advance(11_000)
  expect(active()).toEqual(["stays"])
})
