/**
 * Tracing a message does not change the notifications that its publisher receives.
 */
import { expect, it, vi } from "vitest"
import type { Message } from "../src/messages/Message.js"
import { PublishTrace } from "../src/pipeline/MessageTrace.js"

it("passes on a refusal, and that a failed publish is stored in part", () => {
  const spans = { start: () => ({ end: () => {} }) }
  const trace = PublishTrace.start(spans as never, { destination: "a" } as never, undefined)
  const inner = { acknowledged: vi.fn(), refused: vi.fn(), storedInPart: vi.fn() }
  trace?.around({ qos: 2 } as Message, inner, (traced) => {
    traced?.refused?.(7, "over the limit", true)
    traced?.storedInPart?.(7)
  })
  expect([inner.refused.mock.calls, inner.storedInPart.mock.calls]).toEqual([[[7, "over the limit", true]], [[7]]])
})
