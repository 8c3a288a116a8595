import { describe, expect, it } from "vitest"
import { ClientLines } from "@effectmq/network/clients/core/ClientLines"
import { MqttWorld } from "./support/MqttWorld.js"

describe("lines about clients", () => {
  it("come once a minute and client, and say how many they stand for", () => {
    let nowMs = 0
    const lines = new ClientLines(() => nowMs)
    expect([lines.take("x", "a"), lines.take("x", "a"), lines.take("x", "b"), lines.take("y", "a")]).toEqual([1, 0, 1, 1])
    nowMs = 60_000
    expect(lines.take("x", "a")).toBe(2)
  })

  it("are bounded over all clients, who cannot fill the log nor its memory", () => {
    let nowMs = 0
    const lines = new ClientLines(() => nowMs)
    let told = 0
    for (let index = 0; index < 100_000; index++) {
      if (index % 100 === 0) nowMs++
      if (lines.take("x", String(index)) > 0) told++
    }
    expect(told).toBeLessThan(220)
  })

  it("tell at level info of a takeover, a packet too large, a protocol error and a refused will", async () => {
    const world = await MqttWorld.make({
      mqtt: { packetSizeMax: 100, clientIdLengthMax: 50 },
      permissions: { publish: (topic) => topic !== "no", subscribe: () => true }
    })
    world.connect("a")
    world.connect("a").publish("x", "x".repeat(200))
    world.connect("b").raw(Buffer.from([0, 0]))
    world.connect("c", { will: { topic: "no", payload: Buffer.from("x"), qos: 0, retain: false } })
    world.connect("x".repeat(60))
    expect(
      world.lines.map(({ fields, level, message }) => `${level} ${message} ${String(fields["clientId"]).slice(0, 3)}`)
    ).toEqual([
      "info session taken over a",
      "info packet too large a",
      "info protocol error b",
      "info client refused c",
      "info client refused xxx"
    ])
  })
})

describe("a packet that is too large", () => {
  it("counts as refused with the session of its client", async () => {
    const world = await MqttWorld.make({ mqtt: { packetSizeMax: 100 } })
    world.connect("a", { properties: { sessionExpiryInterval: 60 } }).publish("x", "x".repeat(200))
    expect(world.tenant.registry.get("a")?.refusedCount).toBe(1)
  })
})

describe("messages that do not reach a client", () => {
  it("are counted with its session, and told of", async () => {
    const world = await MqttWorld.make({ mqtt: { queueMax: 2 } })
    const client = world.connect("slow", { properties: { receiveMaximum: 1 } })
    client.subscribe("a", { qos: 1 })
    const publisher = world.connect("p")
    for (let messageId = 1; messageId <= 5; messageId++) publisher.publish("a", "x", { qos: 1, messageId })
    expect(world.tenant.registry.get("slow")?.droppedCount).toBe(2)
    const told: Array<unknown> = []
    const lines = new ClientLines(() => world.time.uptimeMs())
    const tell = () => world.tenants.tellDropped(lines, (fields) => void told.push(fields))
    tell()
    publisher.publish("a", "x", { qos: 1, messageId: 6 })
    tell()
    expect(told).toEqual([{ clientId: "slow", count: 2, queued: 2 }])
    world.advance(60_000)
    tell()
    tell()
    expect(told.slice(1)).toEqual([{ clientId: "slow", count: 1, queued: 2 }])
  })

  it.each([
    [{ queueMax: 2 }, "mqtt.session.queueMax"],
    [{ queueBytesMax: 1024 }, "mqtt.session.queueBytesMax"],
    [{ waitingBytesMax: 1024 }, "mqtt.unacknowledged.bytesMax"]
  ])("are logged with the setting that has dropped them since the last line: %o", async (mqtt, setting) => {
    const world = await MqttWorld.make({ mqtt })
    world.connect("slow", { properties: { receiveMaximum: 1 } }).subscribe("a", { qos: 1 })
    const publisher = world.connect("p")
    for (let messageId = 1; messageId <= 5; messageId++) publisher.publish("a", "x".repeat(40_000), { qos: 1, messageId })
    const told: Array<string> = []
    const tell = () => world.tenants.tellDropped(new ClientLines(() => 0), (_fields, _tenant, line) => void told.push(line))
    tell()
    for (const reason of ["offline-max", "retention"] as const) world.tenant.registry.get("slow")?.lost(1, reason)
    tell()
    expect(told).toEqual([
      `messages dropped: see ${setting}`,
      "messages dropped: see mqtt.session.offlineMax; see mqtt.log.retentionSeconds and mqtt.log.retentionBytes"
    ])
  })
})
