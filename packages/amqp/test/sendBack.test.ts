import type { Delivery, GetCallback, Publisher, Queue } from "@effectmq/queues/Queue"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { expect, it } from "vitest"
import type { VirtualHost } from "../src/hosts/VirtualHost.js"
import { sendBack } from "../src/publishing/sendBack.js"
import { bury } from "../src/queue/Deaths.js"
import type { Death } from "@effectmq/queues/messages/Death"
import { messageOf } from "./QueueWorld.js"

it.each([
  ["get", true, "released"],
  ["confirm", true, "acknowledged"],
  ["confirm", false, "released"]
])("a send-back that is interrupted before a late %s (%s) leaves its letter %s", async (late, isAccepted, outcome) => {
  const { message } = bury(messageOf(1), { queue: "work", reason: "rejected", timeMs: 0, deadLetterExchange: "" } as Death)
  const outcomes: Array<string> = []
  const waiting: Array<() => void> = []
  const answer = (step: string, call: () => void) => (step === late ? waiting.push(call) : call())
  const queue = (name: string) => ({
    name,
    settings: {},
    counts: () => ({ ready: 1, readyBytes: 8 }),
    get: (_: boolean, heard: GetCallback) => answer("get", () => heard(message, false, {} as Delivery, 0)),
    publish: (_: unknown, publisher: Publisher) => answer("confirm", () => publisher.settled(0, isAccepted)),
    ack: () => outcomes.push("acknowledged"),
    release: () => outcomes.push("released")
  })
  const work = queue("work")
  const host = { topology: { queue: () => work } } as unknown as VirtualHost
  const sending = Effect.runFork(sendBack(host, queue("dead") as unknown as Queue, 1, undefined))
  await expect.poll(() => waiting.length).toBe(1)
  await Effect.runPromise(Fiber.interrupt(sending))
  for (const call of waiting) call()
  expect(outcomes).toEqual([outcome])
})
