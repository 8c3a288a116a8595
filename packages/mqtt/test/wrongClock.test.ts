import { expect, it, onTestFinished } from "vitest"
import { MqttWorld } from "./support/MqttWorld.js"

const dayMs = 86_400_000

it("a jump of the clock neither expires a message nor releases a delayed one early", async () => {
  const world = await MqttWorld.make()
  onTestFinished(world.time.distrustJumps())
  const client = world.connect("publisher")
  const publish = (topic: string, messageExpiryInterval: number) =>
    client.publish(topic, "x", { retain: true, properties: { messageExpiryInterval } })
  const after = (ms: number) => {
    world.advance(ms)
    world.settle()
    const packets = world.connect("subscriber").subscribe("a/#")
    return Object.fromEntries(
      packets.flatMap((packet) => (packet.cmd === "publish" ? [[packet.topic, packet.properties?.messageExpiryInterval]] : []))
    )
  }
  publish("a/before", 20)
  publish("$delayed/15/a/delayed", 1000)
  world.settle()
  world.time.setClock(8 * dayMs)
  publish("a/after", 10)
  client.publish("$delayed/1/other", "x")
  expect(after(5_000)).toEqual({ "a/before": 15, "a/after": 5 })
  expect(after(5_000)).toEqual({ "a/before": 10 })
  expect(Object.keys(after(11_000))).toEqual(["a/delayed"])
})

it("a session survives a start with a clock that is ahead, and its correction", async () => {
  const before = await MqttWorld.make()
  const persistent = { clean: false, properties: { sessionExpiryInterval: 1000 } }
  before.connect("a", persistent).cut()
  before.settle()
  onTestFinished(before.time.distrustJumps())
  before.time.setClock(8 * dayMs)
  const world = await before.crash()
  world.advance(5_000)
  for (const { time } of [before, world]) time.setClock(-8 * dayMs)
  world.advance(5_000)
  expect(world.connect("a", persistent).connack).toMatchObject({ sessionPresent: true })
})
