/** The timetable reads the existing grants in steps. */
import { Metadata } from "@effectmq/metadata/Metadata"
import { roleGrants } from "@effectmq/schemas/metadata/Role"
import { finishAtOnce } from "@effectmq/schemas/Ticks"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { Timetable } from "../src/internal/Timetable.js"
import type { RightsChange } from "../src/Rights.js"
import { TestMetadata } from "./support/TestMetadata.js"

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
