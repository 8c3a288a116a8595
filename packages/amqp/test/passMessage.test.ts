import type { Interceptor } from "@effectmq/messaging/Interceptor"
import { Pipeline } from "@effectmq/messaging/pipeline/Pipeline"
import type { SpansService } from "@effectmq/metrics/tracing/Spans"
import { noProgress } from "@effectmq/queues/publishing/Progress"
import { expect, it } from "vitest"
import { framedMessage } from "../src/messages/AmqpMessage.js"
import { writeProperties } from "../src/codec/ContentHeader.js"
import { type Field, text } from "../src/codec/FieldTable.js"
import { passDeadLetter, passMessage } from "../src/routing/passMessage.js"
import { work } from "@effectmq/queues/scheduling/Work"

const keys = Array.from({ length: 100 }, (_, at) => text(`key${at}`))

/** Answers the work that was charged. */
const pass = (interceptors: ReadonlyArray<Interceptor>, value: string): number => {
  const headers = new Map<string, Field>([
    ["CC", { type: "A", value: keys }],
    ["wanted", text(value)]
  ])
  const facts = { persistent: false, priority: -1, expirationMs: -1, publishedAtMs: 0 }
  const message = framedMessage("", "key", writeProperties({ headers }), Buffer.from("x"), facts)
  const pipeline = new Pipeline(interceptors, { isOn: false } as SpansService, () => {})
  const guard = { rewritten: (topic: string) => topic, mayUseKey: () => true, bodyBytesMax: 1 }
  const before = work.units
  const { refusal } = passMessage(pipeline, message, { tenant: "t", cause: "publish", clientId: "c", user: undefined }, guard)
  expect(refusal).toBeUndefined()
  return work.units - before
}

it("an interceptor that only looks for a header is not asked again for the keys in CC", () => {
  const calls = { header: 0, all: 0 }
  const header: Interceptor = { name: "header", onlyWithHeader: "wanted", intercept: () => void calls.header++ }
  pass([header], "x")
  pass([header, { name: "all", intercept: () => void calls.all++ }], "x")
  expect(calls).toEqual({ header: 2, all: 1 + keys.length })
})

it("each key in CC is charged for the size of the properties", () => {
  const all: Interceptor = { name: "all", intercept: () => undefined }
  expect(pass([all], ",".repeat(100_000)) - pass([all], "")).toBeGreaterThan(1000 * keys.length)
})

it("a dead letter that is diverted and not stored counts as failed, so that its queue tries it again", async () => {
  const refusal = { code: "invalid", reason: "no match", divert: () => Promise.reject(new Error("offline")) }
  const pipeline = { isActive: true, pass: () => ({ refusal }) }
  const facts = { persistent: true, priority: -1, expirationMs: -1, publishedAtMs: 0 }
  const message = framedMessage("", "key", writeProperties({}), Buffer.from("x"), facts)
  const letter = { message, routingKeys: ["key"], progress: noProgress(), isAtMostOnce: true, mayEnter: () => true }
  const route = passDeadLetter(pipeline as never, "t", String, () => {})
  const isAccepted = await new Promise((resolve) => route(letter, { settled: (_, is) => resolve(is) }, 0))
  expect([isAccepted, letter.progress.hasFailed]).toEqual([false, true])
})

it("a dead letter that an interceptor changes keeps its source id", () => {
  const changing: Interceptor = { name: "changing", intercept: ({ messages }) => void messages[0].change({ payload: "y" }) }
  const facts = { persistent: true, priority: -1, expirationMs: -1, publishedAtMs: 0 }
  const message = Object.assign(framedMessage("", "key", writeProperties({}), Buffer.from("x"), facts), { sourceId: "id" })
  const routed: Array<unknown> = []
  const pipeline = new Pipeline([changing], { isOn: false } as SpansService, () => {})
  const route = passDeadLetter(pipeline, "t", String, (letter) =>
    routed.push(String(letter.message.body), letter.message.sourceId)
  )
  route({ message, routingKeys: ["key"], mayEnter: () => true }, undefined, 0)
  expect(routed).toEqual(["y", "id"])
})
