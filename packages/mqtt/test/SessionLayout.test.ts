/**
 * The first time that is stored in one session must not make V8 convert all others. After a crash with a million connected devices, that
 * stalled the turn in which their expiry begins.
 */
import { setFlagsFromString } from "node:v8"
import { expect, it } from "vitest"
import { Session } from "../src/sessions/core/Session.js"
import { MqttWorld } from "./support/MqttWorld.js"

setFlagsFromString("--allow-natives-syntax")
const haveSameLayout = new Function("one", "other", "return %HaveSameMap(one, other)") as (one: object, other: object) => boolean
setFlagsFromString("--no-allow-natives-syntax")

it("a session keeps its layout when it gets its times", async () => {
  const context = (await MqttWorld.make()).tenant.registry["context"]
  // A subclass has layouts of its own, which the sessions of other tests have not changed.
  class Unused extends Session {}
  const make = () => new Unused({ clientId: "a", version: 5, incarnation: 1, createdAtMs: 0, durable: true }, context)
  const [untouched, changed] = [make(), make()]
  const times = Object.keys(changed).filter((field) => field.endsWith("Ms"))
  expect(times).toContain("disconnectedAtMs")
  for (const field of times) Object.assign(changed, { [field]: 2 ** 40 })
  expect(haveSameLayout(untouched, changed)).toBe(true)
})
