/** A restore of a million sessions takes a minute or more, during which their clients cannot resume them. */
import { makeSlices } from "@effectmq/messaging/scheduling/makeSlices"
import { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import { expect, it, onTestFinished, vi } from "vitest"
import type { Session } from "../src/sessions/core/Session.js"
import type { SessionContext } from "../src/sessions/core/SessionPorts.js"
import { RestorePeriod } from "../src/sessions/RestorePeriod.js"
import { SessionTable } from "../src/sessions/SessionTable.js"
import { MqttWorld } from "./support/MqttWorld.js"

const persistent = (seconds: number) => ({ clean: false, properties: { sessionExpiryInterval: seconds } })

it("the expiry of a session that was connected at a crash begins when its client can return", async () => {
  const before = await MqttWorld.make()
  for (const clientId of ["returns", "stays away"]) before.connect(clientId, persistent(30)).subscribe("a", { qos: 1 })
  before.connect("had left", persistent(30)).cut()
  before.connect("publisher").publish("a", "acknowledged", { qos: 1, messageId: 1 })
  const world = await before.crash(0, undefined, 0)
  const clientIds = () => Array.from(world.tenant.registry.values(), ({ clientId }) => clientId).sort()
  world.advance(90_000)
  // [MQTT-4.1.0-2]
  expect(clientIds()).toEqual(["returns", "stays away"])
  world.advance(5000)
  world.serve()
  world.advance(29_000)
  expect(clientIds()).toHaveLength(2)
  expect(world.connect("returns", persistent(30)).take()).toMatchObject([{ payload: Buffer.from("acknowledged") }])
  world.advance(1000)
  expect(clientIds()).toEqual(["returns"])
})

it.each(["during", "after"])("such a session keeps its interval through another crash %s the restore", async (when) => {
  const first = await MqttWorld.make()
  first.connect("device", { ...persistent(60), will: { topic: "gone", payload: Buffer.from("gone") } }).subscribe("a", { qos: 1 })
  first.connect("publisher").publish("a", "acknowledged", { qos: 1, messageId: 1 })
  const second = await first.crash(0, undefined, 0)
  second.advance(90_000)
  if (when === "after") second.serve()
  second.advance(5000)
  second.settle()
  const world = await second.crash()
  // The crash takes a second.
  world.advance(when === "after" ? 53_000 : 59_000)
  expect([world.tenant.registry.size, world.tenant.registry.queuedCount]).toEqual([1, 1])
  world.advance(1000)
  expect(world.tenant.registry.size).toBe(0)
})

it.each([false, true])("the delay of its will begins at the same time (another crash: %s)", async (crashesAgain) => {
  const first = await MqttWorld.make()
  const will = { topic: "gone", payload: Buffer.from("gone"), properties: { willDelayInterval: 60 } }
  first.connect("device", { ...persistent(1000), will })
  let world = await first.crash(0, undefined, 0)
  world.advance(90_000)
  world.serve()
  world.settle()
  // The crash takes a second.
  if (crashesAgain) world = await world.crash()
  world.advance(crashesAgain ? 58_000 : 59_000)
  expect(world.tenant.registry.wills.publishedCount).toBe(0)
  world.advance(1000)
  expect(world.tenant.registry.wills.publishedCount).toBe(1)
})

it("a will whose delay has passed is published if its client returns before the walk has reached its session", async () => {
  const first = await MqttWorld.make()
  const will = { topic: "gone", payload: Buffer.from("gone"), properties: { willDelayInterval: 2 } }
  first.connect("device", { ...persistent(1000), will })
  const walk = vi.spyOn(RestorePeriod.prototype, "visitWhenOver").mockImplementation(() => {})
  onTestFinished(() => walk.mockRestore())
  const world = await first.crash(0, undefined, 0)
  world.serve()
  world.advance(10_000)
  world.connect("device", persistent(1000))
  expect(world.tenant.registry.wills.publishedCount).toBe(1)
})

it("the sessions of different tenants are visited in different turns, with the time at which the restore ended", () => {
  const turns: Array<() => void> = []
  const time = { afterTick: (task: () => void) => void turns.push(task) }
  const restore = new RestorePeriod()
  const visits: Array<number> = []
  restore.begin()
  for (let tenant = 0; tenant < 3; tenant++) {
    const context = {
      journal: { whenCaughtUp: (done: () => void) => done() },
      nowMs: () => 200,
      slices: makeSlices(time),
      space: { time }
    }
    const sessions = new SessionTable<Session>()
    sessions.add({ clientId: "a" } as Session)
    restore.visitWhenOver(context as unknown as SessionContext<Session>, sessions, (_, atMs) => visits.push(atMs))
  }
  restore.end(100)
  for (const expected of [[100], [100, 100], [100, 100, 100]]) {
    expect(visits).toEqual(expected)
    for (const task of turns.splice(0)) task()
  }
})

it("a will says how long the restore has delayed it", async () => {
  const before = await MqttWorld.make()
  const willOf = (topic: string, willDelayInterval = 0) => ({
    will: { topic, payload: Buffer.from("offline"), retain: true, properties: { willDelayInterval } }
  })
  before.connect("clean", willOf("clean"))
  before.connect("stored", { ...persistent(1000), ...willOf("stored") })
  for (const clientId of ["delayed", "moved"]) before.connect(clientId, { ...persistent(1000), ...willOf(clientId, 100) })
  const waitedMsByTopic: Record<string, number | undefined> = {}
  const spy = vi.spyOn(TenantSpace.prototype, "publish").mockImplementation(({ retain, topic }, acknowledger) => {
    if (retain && acknowledger?.publishedWill !== undefined) waitedMsByTopic[topic] = acknowledger.publishedWill.waitedMs?.()
    return 0
  })
  onTestFinished(() => spy.mockRestore())
  const world = await before.crash(0, undefined, 60_000)
  world.serve()
  world.tenant.registry.leave("moved", true)
  world.advance(100_000)
  world.connect("later", willOf("later")).cut()
  expect(waitedMsByTopic).toEqual({ clean: 60_000, stored: 60_000, moved: 60_000, delayed: 0, later: 0 })
})
