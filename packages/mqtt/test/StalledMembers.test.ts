/** A message of a shared subscription does not wait in the queue of a stalled member while another member is idle. */
import { expect, it } from "vitest"
import { MqttWorld } from "./support/MqttWorld.js"
import { payloads } from "./support/payloads.js"

it("a member that joins gets the messages that wait for a stalled one", async () => {
  const world = await MqttWorld.make()
  const stalled = world.connect("stalled", { properties: { receiveMaximum: 1 } })
  stalled.subscribe("$share/g/jobs", { qos: 1 })
  const publisher = world.connect("publisher")
  for (const messageId of [1, 2, 3]) publisher.publish("jobs", `job ${messageId}`, { qos: 1, messageId })
  const idle = world.connect("idle")
  idle.subscribe("$share/g/jobs", { qos: 1 })
  world.advance(200)
  expect([payloads(stalled), payloads(idle)]).toEqual([["job 1"], ["job 2", "job 3"]])
})
