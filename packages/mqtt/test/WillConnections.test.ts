/** A will names its connection, so that a report of an outage drops no other will of the client. */
import type { SpacePeers } from "@effectmq/messaging/SpacePeers"
import { expect, it, vi } from "vitest"
import { MqttWorld } from "./support/MqttWorld.js"

it("the keeper's copy and the published will name the same connection, and a report of an earlier one cancels nothing", async () => {
  const kept: Array<number> = []
  const setWill: SpacePeers["setWill"] = (_, will) => void (will && kept.push(will.message.publishedAtMs))
  const world = await (await MqttWorld.make()).crash(0, {
    setWill,
    lastEvents: {},
    clientCame: () => {}
  } as unknown as SpacePeers)
  const { registry, space } = world.tenant
  const publish = vi.spyOn(space, "publish").mockReturnValue(0)
  const will = { topic: "wills", payload: Buffer.from("gone") }
  const properties = { sessionExpiryInterval: 60 }
  world.connect("client", { clean: false, properties, will })
  const second = world.connect("client", { clean: false, properties, will })
  registry.wills.endMissed(world.time.nowMs(), (_, connection) => connection === kept[0])
  expect(second.closed).toBe(false)
  second.machine.onIdle()

  const published = publish.mock.calls.flatMap(([, acknowledger]) => acknowledger?.publishedWill?.willConnection ?? [])
  expect(new Set(kept).size).toBe(2)
  expect(published).toEqual(kept)
})

it("a new connection waits for the former one's will, but not for a will that an outage has cancelled", async () => {
  const world = await MqttWorld.make()
  const { registry, space } = world.tenant
  const undecided = { mayWait: true, decide: () => new Promise(() => {}) }
  Object.defineProperty(registry["context"], "pipeline", { value: undecided })
  world.connect("client", { will: { topic: "wills", payload: Buffer.from("gone") } }).cut()
  const next = world.connect("client")
  expect(next.connack).toBeUndefined()

  for (const listener of space.interruptionListeners) listener(0)
  world.settle()
  expect(next.take()).toMatchObject([{ cmd: "connack", reasonCode: 0 }])
})
