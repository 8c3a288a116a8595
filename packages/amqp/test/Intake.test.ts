import { expect, it } from "vitest"
import { FrameSplitter, heartbeatFrame } from "../src/amqp091/codec/Frames.js"
import { Intake, waitsFor } from "../src/connections/Intake.js"
import { RoutingGate } from "../src/routing/RoutingGate.js"

it("ends the connection if a frame that has waited hits a bug, and does not disturb whoever ended the wait", () => {
  const events: Array<string> = []
  const nothing = () => undefined
  const owner = {
    isClosed: false,
    output: { pause: nothing, resume: () => events.push("resumed"), close: (reason: string) => events.push(reason) },
    budget: { charge: () => false },
    context: {
      counters: {},
      changes: { catchUp: nothing },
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

it.each(["has caught up", "has left"])("takes no frame of a virtual host that is behind until it %s", (end) => {
  const nothing = () => undefined
  const gate = new RoutingGate()
  const timers: Array<() => void> = []
  const state = { frameCount: 0, reasons: 0 }
  const owner = {
    isClosed: false,
    opened: { host: { router: { gate } } },
    output: { pause: (reason: number) => (state.reasons |= reason), resume: (reason: number) => (state.reasons &= ~reason) },
    budget: { yield: (task: () => void) => task() },
    context: {
      counters: {},
      changes: { catchUp: nothing },
      pressure: { takeHigh: nothing, takeAlarmed: nothing },
      nowMs: () => 0,
      after: (_ms: number, task: () => void) => timers.push(task)
    }
  }
  const frame = (_type: number, _channel: number, _bytes: Buffer, _start: number, frameEnd: number) => {
    state.frameCount++
    return frameEnd + 1
  }
  const splitter = new FrameSplitter({ frame }, 4096)
  const intake = new Intake(owner as unknown as ConstructorParameters<typeof Intake>[0], splitter, nothing)
  gate.setBehind(true)
  intake.take(Buffer.from(heartbeatFrame))
  intake.take(Buffer.from(heartbeatFrame))
  timers.shift()?.()
  expect([state, timers.length]).toEqual([{ frameCount: 0, reasons: waitsFor.host }, 1])
  if (end === "has left") gate.stop()
  else gate.setBehind(false)
  timers.shift()?.()
  expect([state, timers.length]).toEqual([{ frameCount: 2, reasons: 0 }, 0])
})
