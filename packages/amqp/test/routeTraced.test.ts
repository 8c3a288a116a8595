/** A sampled message reports to its publisher all that an unsampled one does. */
import type { PublishTrace } from "@effectmq/messaging/pipeline/MessageTrace"
import { Gathering } from "@effectmq/queues/publishing/Gathering"
import { expect, it, vi } from "vitest"
import { routeTraced } from "../src/routing/passMessage.js"

it("passes on that one of two queues has refused the message by a rule", () => {
  const trace = { routing: () => {}, routed: () => {}, end: () => {} } as unknown as PublishTrace
  const publisher = { settled: vi.fn(), refusedByRule: vi.fn() }
  routeTraced(trace, publisher, (traced) => {
    const both = new Gathering(2, traced, 7)
    both.settled(0, true)
    both.settled(0, false, true)
    return 2
  })
  expect([publisher.refusedByRule.mock.calls, publisher.settled.mock.calls]).toEqual([[[]], [[7, false, undefined]]])
})
