import { expect, it } from "vitest"
import { Intake, waitsFor } from "../src/internal/Intake.js"

it("ends the connection if a frame that has waited hits a bug, and does not disturb whoever ended the wait", () => {
  const events: Array<string> = []
  const nothing = () => undefined
  const owner = {
    isClosed: false,
    output: { pause: nothing, resume: () => events.push("resumed"), close: (reason: string) => events.push(reason) },
    budget: { charge: () => false },
    context: {
      counters: {},
      pressure: { takeHigh: nothing, takeAlarmed: nothing },
      nowMs: () => 0,
      log: (_level: string, _message: string, { error }: { error: string }) => events.push(error.split("\n")[0] as string)
    }
  }
  const fail = (error: unknown) => {
    throw error
  }
  const splitter = { feed: nothing, stop: nothing, resume: () => fail(new RangeError("a bug")) }
  const intake = new Intake(owner as unknown as ConstructorParameters<typeof Intake>[0], splitter, fail)
  intake.pause(waitsFor.answer)
  intake.charge(1)
  intake.resume(waitsFor.answer)
  expect(events).toEqual(["RangeError: a bug", "handler-fault", "resumed"])
})
