import { RateLimiter } from "@effectmq/security/rates/core/RateLimiter"
import type { TenantQuota } from "@effectmq/schemas/metadata/Tenant"
import { describe, expect, it } from "vitest"
import { pauseFor } from "../src/connections/core/pauseFor.js"
import { MqttWorld } from "./support/MqttWorld.js"

const rate = (messagesPerSecond: number, bytesPerSecond = 0) => ({ messagesPerSecond, bytesPerSecond })

describe("a client over its rate", () => {
  it("is not read from until that is made up for", async () => {
    const world = await MqttWorld.make({ mqtt: { clientRate: rate(10) } })
    const client = world.connect("a")
    const { connection } = client
    for (let index = 0; index < 10; index++) client.publish("t", "x")
    expect(connection.paused).toBe(0)
    for (let index = 0; index < 5; index++) client.publish("t", "x")
    expect(connection.paused).toBe(pauseFor.rate)
    expect(world.context.counters.publishesReceived).toBe(15)
    world.advance(499)
    expect(connection.paused).toBe(pauseFor.rate)
    world.advance(1)
    expect(connection.paused).toBe(0)
  })

  it("is slowed by bytes as well, whether or not they make a whole packet", async () => {
    const world = await MqttWorld.make({ mqtt: { clientRate: rate(0, 1000) } })
    const client = world.connect("a", { version: 4 })
    world.advance(1000)
    // The beginning of a PUBLISH of 16,384 bytes.
    client.raw(Buffer.concat([Buffer.from([0x30, 0x80, 0x80, 0x01, 0, 1, 0x74]), Buffer.alloc(2493)]))
    expect(client.connection.paused).toBe(pauseFor.rate)
    world.advance(1499)
    expect(client.connection.paused).toBe(pauseFor.rate)
    world.advance(1)
    expect(client.connection.paused).toBe(0)
  })

  it("is not taken for silent meanwhile", async () => {
    const world = await MqttWorld.make({ mqtt: { clientRate: rate(1) } })
    const client = world.connect("a", { keepalive: 1 })
    for (let index = 0; index < 10; index++) client.publish("t", "x")
    client.machine.onIdle()
    expect(client.closed).toBe(false)
    world.advance(9000)
    expect(client.connection.paused).toBe(0)
    client.machine.onIdle()
    expect(client.closed).toBe(true)
  })

  it("slows nobody else, where it is not the tenant's rate", async () => {
    const world = await MqttWorld.make({ mqtt: { clientRate: rate(1) } })
    const [loud, quiet] = [world.connect("loud"), world.connect("quiet")]
    for (let index = 0; index < 3; index++) loud.publish("t", "x")
    quiet.publish("t", "x")
    expect([loud.connection.paused, quiet.connection.paused]).toEqual([pauseFor.rate, 0])
  })
})

describe("a publisher that is faster than storage", () => {
  it("is not read from until that has caught up; who does not publish goes on", async () => {
    const world = await MqttWorld.make()
    const [loud, quiet] = [world.connect("loud"), world.connect("quiet")]
    const shard = world.shard("__mqtt/0")
    shard.congested = true
    loud.publish("t", "x")
    quiet.subscribe("t")
    expect([loud.connection.paused, quiet.connection.paused]).toEqual([pauseFor.rate, 0])
    world.advance(1000)
    expect(loud.connection.paused).toBe(pauseFor.rate)
    shard.congested = false
    world.advance(20)
    expect(loud.connection.paused).toBe(0)
    expect(world.context.counters.rateLimited).toBe(0)
  })
})

describe("a tenant over its rate", () => {
  const pass = async (world: MqttWorld, ms: number) => {
    for (let left = ms; left > 0; left -= 50) {
      world.advance(50)
      // A released message continues in the next turn of the event loop.
      await new Promise(setImmediate)
      await new Promise(setImmediate)
      world.settle()
    }
  }

  it("has its publishes wait in turn, and serves a client that publishes nothing", async () => {
    const world = await MqttWorld.make({ mqtt: { tenantRate: rate(10) } })
    const [loud, quiet] = [world.connect("loud"), world.connect("quiet")]
    const { counts } = world.tenant.account
    for (let index = 0; index < 30; index++) loud.publish("t", "x")
    expect(counts.messagesIn).toBe(10)
    expect(quiet.ask({ cmd: "pingreq" })).toMatchObject([{ cmd: "pingresp" }])
    expect(quiet.connection.paused).toBe(0)
    await pass(world, 1000)
    expect(counts.messagesIn).toBe(20)
  })

  it("keeps a waiting client alive, and lets it go on when the limit is removed", async () => {
    const limiter = new RateLimiter({ bytesPerSecond: 1 })
    const world = await MqttWorld.make({ quotas: { quota: () => ({}), rate: () => limiter } })
    const client = world.connect("a", { keepalive: 3 })
    for (let index = 0; index < 3; index++) client.publish("t", "x".repeat(100))
    await pass(world, 1500)
    client.machine.onIdle()
    expect([client.closed, world.tenant.account.counts.messagesIn]).toEqual([false, 1])
    expect(client.take()).toMatchObject([{ cmd: "pingresp" }])
    limiter.configure({})
    await pass(world, 300)
    expect(world.tenant.account.counts.messagesIn).toBe(3)
  })
})

describe("a tenant's quota", () => {
  const make = async (quota: TenantQuota) => {
    const limiter = new RateLimiter({})
    return MqttWorld.make({ quotas: { quota: () => quota, rate: () => limiter } })
  }

  it("bounds its clients; one that takes over is none more", async () => {
    const world = await make({ connectionsMax: 2 })
    world.connect("a")
    const second = world.connect("b")
    expect(world.connect("c").connack).toMatchObject({ reasonCode: 0x97 })
    expect(world.connect("c", { version: 4 }).connack).toMatchObject({ returnCode: 3 })
    expect(world.connect("b").connack).toMatchObject({ reasonCode: 0 })
    expect(second.closed).toBe(true)
    expect(world.tenant.registry.connectedCount).toBe(2)
  })

  it("drops a message of MQTT 3 that is too large, so that the client does not send it again", async () => {
    const world = await make({ messageBytesMax: 3 })
    const [reader, writer] = [world.connect("reader"), world.connect("writer", { version: 4 })]
    reader.subscribe("t")
    const publish = { cmd: "publish", topic: "t", payload: "1234", qos: 1, messageId: 1, dup: false, retain: false } as const
    expect(writer.ask(publish)).toMatchObject([{ cmd: "puback" }])
    expect([reader.take(), writer.closed]).toEqual([[], false])
  })

  it("bounds its subscriptions", async () => {
    const world = await make({ subscriptionsMax: 2 })
    const client = world.connect("a")
    client.subscribe("a")
    client.subscribe("$share/g/b")
    expect(client.subscribe("c")).toMatchObject([{ granted: [0x97] }])
    expect(client.subscribe("a", { qos: 1 })).toMatchObject([{ granted: [1] }])
    expect(world.connect("b").subscribe("c")).toMatchObject([{ granted: [0x97] }])
    client.ask({ cmd: "unsubscribe", messageId: 2, unsubscriptions: ["a"] })
    expect(world.connect("b").subscribe("c")).toMatchObject([{ granted: [0] }])
  })
})

describe("the bound on persistent sessions", () => {
  const persistent = { clean: false, properties: { sessionExpiryInterval: 100 } } as const
  const two = { mqtt: { persistentSessionsMax: 2 } }

  it("refuses a client that would have one more, and nobody else", async () => {
    const world = await MqttWorld.make(two)
    const first = world.connect("a", persistent)
    world.connect("b", { version: 4, clean: false })
    expect(world.connect("c", persistent).connack).toMatchObject({ reasonCode: 0x97, sessionPresent: false })
    expect(world.connect("c", { version: 4, clean: false }).connack).toMatchObject({ returnCode: 3 })
    expect(world.connect("c", { version: 3, clean: false }).connack).toMatchObject({ returnCode: 3 })
    // Sessions that end with their connections are not stored.
    expect(world.connect("c").connack).toMatchObject({ reasonCode: 0 })
    // Its own it has already, also where it is away, takes over or begins anew.
    first.cut()
    for (const clean of [false, true, false]) {
      expect(world.connect("a", { ...persistent, clean }).connack).toMatchObject({ reasonCode: 0, sessionPresent: !clean })
    }
    expect(world.tenant.registry.persistentCount).toBe(2)
  })

  it("has room again when a session has ended, and counts those from before a restart", async () => {
    const world = await MqttWorld.make(two)
    world.connect("a", persistent)
    world.connect("b", persistent).cut()
    world.settle()
    const again = await world.crash()
    expect(again.tenant.registry.persistentCount).toBe(2)
    expect(again.connect("c", persistent).connack).toMatchObject({ reasonCode: 0x97 })
    expect(again.connect("a", persistent).connack).toMatchObject({ reasonCode: 0, sessionPresent: true })
    again.tenant.registry.delete("b")
    expect(again.connect("c", persistent).connack).toMatchObject({ reasonCode: 0 })
    again.advance(1000)
    expect(again.tenant.registry.persistentCount).toBe(2)
  })

  it("of 0 lets nobody keep a session", async () => {
    const world = await MqttWorld.make({ mqtt: { persistentSessionsMax: 0 } })
    expect(world.connect("a", persistent).connack).toMatchObject({ reasonCode: 0x97 })
    expect(world.connect("a").connack).toMatchObject({ reasonCode: 0 })
  })

  it("takes nothing from a client that it refuses: its connection of before goes on", async () => {
    const world = await MqttWorld.make(two)
    for (const clientId of ["a", "b"]) world.connect(clientId, persistent)
    const transient = world.connect("c")
    expect(world.connect("c", persistent).connack).toMatchObject({ reasonCode: 0x97 })
    expect(transient.closed).toBe(false)
  })
})
