import { expect, it } from "vitest"
import type { Field } from "../src/codec/FieldTable.js"
import { declarationOf } from "../src/queue/QueueArguments.js"

const hourMs = 3_600_000

it.each([
  ["quorum", undefined, undefined, hourMs / 2],
  ["quorum", undefined, 12 * hourMs, 12 * hourMs],
  ["quorum", undefined, 0, undefined],
  ["quorum", 1000, 0, 1000],
  ["quorum", 2 * hourMs, hourMs, 2 * hourMs],
  ["classic", undefined, undefined, undefined],
  ["classic", 1000, undefined, undefined],
  ["classic", undefined, hourMs, hourMs],
  ["classic", 2 * hourMs, hourMs, 2 * hourMs],
  ["stream", undefined, hourMs, undefined]
])("a %s queue with the timeout %s, in a broker with %s, has %s", (kind, ownMs, brokerMs, expected) => {
  const fields = new Map<string, Field>([["x-queue-type", { type: "S", value: kind }]])
  if (ownMs !== undefined) fields.set("x-consumer-timeout", { type: "I", value: ownMs })
  const queue = { name: "jobs", durable: true, autoDelete: false, arguments: fields }
  expect(declarationOf(queue, undefined, brokerMs).settings.consumerTimeoutMs).toBe(expected)
})
