/** A shared subscription finds a connected member without visiting the offline ones. */
import { expect, it, onTestFinished, vi } from "vitest"
import { Session } from "../src/sessions/core/Session.js"
import { MqttWorld } from "./support/MqttWorld.js"
import { payloads } from "./support/payloads.js"

const persistent = { clean: false, properties: { sessionExpiryInterval: 1000 } } as const

it.each([0, 1] as const)("messages of QoS %i reach the members that have returned after a restart", async (qos) => {
  const before = await MqttWorld.make()
  for (let at = 0; at < 300; at++) before.connect(`worker-${at}`, persistent).subscribe("$share/g/jobs", { qos })
  const world = await before.crash()
  const [first, gone, second] = [7, 100, 250].map((at) => world.connect(`worker-${at}`, persistent))
  gone.cut()
  const publisher = world.connect("publisher")
  const looks = vi.spyOn(Session.prototype, "online", "get")
  onTestFinished(() => looks.mockRestore())
  for (let messageId = 1; messageId <= 4; messageId++) publisher.publish("jobs", "job", { qos, messageId })
  expect([payloads(first).length, payloads(second).length, world.tenant.space.group("jobs", "g")?.onlineCount]).toEqual([2, 2, 2])
  expect(looks.mock.calls.length).toBeLessThan(50)
})
