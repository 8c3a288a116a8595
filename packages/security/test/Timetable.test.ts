/** The timetable reads the existing grants in steps. */
import { Metadata } from "@effectmq/metadata/Metadata"
import { roleGrants } from "@effectmq/schemas/metadata/Role"
import { finishAtOnce } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { Timetable } from "../src/acl/Timetable.js"
import type { RightsChange } from "../src/core/RightsChange.js"
import { rule, TestMetadata } from "./support/TestMetadata.js"

it("decodes only grants with a validity, one in a step, and keeps what changes between steps", () => {
  const metadata = new TestMetadata()
  const grant = (user: string, untilMs?: number) => {
    const value = JSON.stringify([{ role: "r", validity: untilMs && { untilMs } }])
    metadata.change(({ definitions, version }) => ({
      definitions: definitions.put({ tenant: "default", kind: roleGrants.kind, name: `user/${user}`, revision: version, value })
    }))
  }
  for (const user of ["a", "b", "c"]) grant(user, 5000)
  for (const user of ["d", "e", "f"]) grant(user)
  let nowMs = 0
  const timetable = new Timetable(Effect.runSync(Effect.provide(Metadata, metadata.layer)), () => nowMs)
  const parse = vi.spyOn(JSON, "parse")
  onTestFinished(() => parse.mockRestore())
  onTestFinished(timetable.start())
  const steps = timetable.load()
  steps.next()
  expect(parse).toHaveBeenCalledTimes(1)
  grant("b", 1000)
  grant("d", 1000)
  const told: Array<RightsChange> = []
  timetable.listeners.add((change) => told.push(change))
  nowMs = 1000
  finishAtOnce(steps)
  expect(parse).toHaveBeenCalledTimes(4)
  expect(told.map(({ user }) => user)).toEqual(["b", "d"])
  expect(timetable.clock.nowMs).toBe(1000)
})

it("reads only the validities of the rules that a snapshot brings, and tells whose rule has ended", () => {
  const metadata = new TestMetadata()
  let nowMs = 0
  const timetable = new Timetable(Effect.runSync(Effect.provide(Metadata, metadata.layer)), () => nowMs)
  onTestFinished(timetable.start())
  const validityOf = (at: number) => ({ hours: "Mon-Sun 00:00-24:00", untilMs: at === 7 ? 1000 : 5000 })
  const rules = Array.from({ length: 50 }, (_, at) => ({
    ...rule("allow", "all", "t", { who: { user: `u${at}` } }),
    validity: validityOf(at)
  }))
  const splits = vi.spyOn(String.prototype, "split")
  onTestFinished(() => splits.mockRestore())
  metadata.setRules(rules)
  expect(splits.mock.contexts.filter((text) => String(text).startsWith("mon-sun")).length).toBeLessThan(2)
  const told: Array<RightsChange> = []
  timetable.listeners.add((change) => told.push(change))
  nowMs = 1000
  metadata.setRules([...rules])
  expect(told).toEqual([{ tenant: "default", user: "u7" }])
})

it("tells of the grants of a deleted tenant with one change", () => {
  const metadata = new TestMetadata()
  metadata.setDefault(undefined)
  const grant = { tenant: "default", kind: roleGrants.kind, revision: 1, value: '[{"role":"r"}]' }
  for (const name of ["user/a", "user/b"])
    metadata.change(({ definitions }) => ({ definitions: definitions.put({ ...grant, name }) }))
  const timetable = new Timetable(Effect.runSync(Effect.provide(Metadata, metadata.layer)), () => 0)
  onTestFinished(timetable.start())
  const told: Array<RightsChange> = []
  timetable.listeners.add((change) => told.push(change))
  metadata.change(({ definitions, tenantsById }) => ({
    tenantsById: tenantsById.delete("default"),
    definitions: definitions.withoutTenant("default")
  }))
  expect(told).toEqual([{ tenant: "default" }])
})

it("reads no grant of a deleted tenant, and stops the timer of its timed grants", () => {
  const metadata = new TestMetadata()
  metadata.setDefault(undefined)
  const timetable = new Timetable(Effect.runSync(Effect.provide(Metadata, metadata.layer)), () => 0)
  onTestFinished(timetable.start())
  const value = '[{"role":"r","validity":{"untilMs":1000}}]'
  const readValue = vi.fn(() => value)
  const grant = { tenant: "default", kind: roleGrants.kind, name: "user/a", revision: 1, value }
  Object.defineProperty(grant, "value", { get: readValue })
  metadata.change(({ definitions }) => ({ definitions: definitions.put(grant) }))
  const stops = vi.spyOn(globalThis, "clearInterval")
  onTestFinished(() => stops.mockRestore())
  readValue.mockClear()
  metadata.change(({ definitions, tenantsById }) => ({
    tenantsById: tenantsById.delete("default"),
    definitions: definitions.withoutTenant("default")
  }))
  expect(readValue).not.toHaveBeenCalled()
  expect(stops).toHaveBeenCalledWith(expect.anything())
})
