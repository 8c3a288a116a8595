/** A group has only a limited amount of messages on their way to another one, so it cannot fill the other's memory. */
import { afterEach, expect, it, vi } from "vitest"
import { defaultForwardingLimits, type ForwardingLimits } from "../src/limits/BufferLimits.js"
import { Message } from "../src/messages/Message.js"
import { eventually, PeerCluster } from "./support/PeerCluster.js"

let cluster: PeerCluster
afterEach(() => cluster.remove())

const text = "x".repeat(1000)

const start = async (limits: Partial<ForwardingLimits>, isDurable = false) => {
  cluster = new PeerCluster()
  cluster.options = { forwarding: { ...defaultForwardingLimits, ...limits } }
  for (const nodeId of [1, 2]) cluster.say(nodeId, undefined)
  await Promise.all([cluster.start(1), cluster.start(2)])
  cluster.subscriber(2, "subscriber", isDurable).subscribe("a", { qos: 2 })
  await cluster.routed(2)
  await cluster.send(1, "a", "first")
  return {
    noted: vi.spyOn(cluster.space(1).counters.reachedLimits, "note"),
    /** The other group acknowledges nothing by itself, as if the messages waited for a crowd. */
    received: vi.spyOn(cluster.space(2), "receive").mockReturnValue(1).mock.calls
  }
}

it("messages of the log wait there while the window is full", async () => {
  const { received } = await start({ bytesMax: 2500 }, true)
  for (let sent = 0; sent < 6; sent++) cluster.publish(1, "a", text, { qos: 2 })
  for (const count of [3, 6]) {
    await eventually(() => expect(received).toHaveLength(count))
    for (const [, acknowledger, token = 0] of received.slice(count - 3)) acknowledger?.acknowledged(token, undefined, 1, -1, -1)
  }
  await eventually(() => expect(cluster.node(1).acknowledged).toHaveLength(7))
})

it("a low limit for QoS 0 does not hold back the log", async () => {
  const { received } = await start({ qos0BytesMax: 500 }, true)
  cluster.publish(1, "a", text, { qos: 0 })
  await eventually(() => expect(received).toHaveLength(1))
  cluster.publish(1, "a", text, { qos: 2 })
  await eventually(() => expect(received).toHaveLength(2))
})

it("other messages are dropped or refused, in the name of their setting", async () => {
  const { noted, received } = await start({ bytesMax: 2500, qos0BytesMax: 2000 })
  for (let sent = 0; sent < 3; sent++) cluster.publish(1, "a", text)
  await eventually(() => expect(received).toHaveLength(3))
  cluster.publish(1, "a", text, { qos: 0 })
  const token = cluster.publish(1, "a", text)
  expect(cluster.node(1).failed).toEqual([token])
  expect(noted.mock.calls.flat()).toEqual(["mqtt.forwarding.qos0BytesMax", "mqtt.forwarding.bytesMax"])
})

it("a group that is cut off holds more wills than other messages", async () => {
  const { noted } = await start({ heldBytesMax: 500, heldWillBytesMax: 1500 })
  const space = cluster.space(1)
  const message = new Message("a", Buffer.from(text), 0, text.length, 0, false, undefined, 0, 0, "client", undefined)
  cluster.setStale(1, true)
  for (const isWill of [false, false, true, true])
    space.peers?.hold(message, { publishedWill: isWill ? {} : undefined, acknowledged() {} }, 0)
  expect(noted.mock.calls.flat()).toEqual(["mqtt.forwarding.heldBytesMax", "mqtt.forwarding.heldWillBytesMax"])
})
