/**
 * The clients of a shard group that leaves its node.
 */
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { Parking } from "../src/handover/ParkedClient.js"
import { releaseClients } from "../src/shardGroups/releaseClients.js"
import { MqttWorld } from "./support/MqttWorld.js"

it("handles the last packets of a client whose queue is too long for the format of the previous release", async () => {
  const world = await MqttWorld.make()
  const client = world.connect("slow", { will: { topic: "out/will", payload: Buffer.from("gone"), qos: 0, retain: true } })
  client.subscribe("large", { qos: 1 })
  client.connection.saturated = true
  const publisher = world.connect("publisher")
  for (let messageId = 1; messageId <= 24; messageId++) publisher.publish("large", "x".repeat(500_000), { qos: 1, messageId })
  publisher.send({ cmd: "disconnect" })
  expect(world.tenant.registry.get("slow")?.outbound.queue?.sizeBytes).toBeGreaterThan(10 * 1024 * 1024)

  // The departure defers all requests before it first waits for the messages that are under way.
  const sendLastPackets = Effect.sync(() => {
    if (client.machine.state !== "connected") return
    client.send({ cmd: "publish", topic: "out/last", payload: "reading", qos: 0, retain: true, dup: false })
    client.send({ cmd: "disconnect" })
    expect(client.machine.parser.deferredBytes).toBeGreaterThan(0)
  })
  const context = { ...world.context, follow: () => expect.unreachable() }
  const parts = { context, group: { groupId: 1 }, messaging: {}, parking: new Parking(), tenants: world.tenants }
  const departure = { nextEpoch: 2, isFinalized: false, deadlineMs: Number.POSITIVE_INFINITY, until: () => sendLastPackets }
  await Effect.runPromise(releaseClients(parts as never, departure as never))
  world.settle()

  const retained = world.connect("watcher").subscribe("out/#")
  expect(retained.flatMap((packet) => (packet.cmd === "publish" ? [packet.topic] : []))).toEqual(["out/last"])
})
