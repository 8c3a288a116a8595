/**
 * Release 0.6.0 acknowledges positions in the log that it has read last, even if the sender's log has another name by now.
 */
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { expect, it, vi } from "vitest"
import { OutboundLink } from "../src/cluster/links/OutboundLink.js"
import { encodeMessage } from "../src/cluster/links/PeerMessages.js"

const welcomed = (log: string, routes: number | undefined, reusesIndexes?: boolean) => {
  const time = new ManualTime()
  const link = { send: () => {}, close: vi.fn() }
  const forwarder = { acknowledged: vi.fn(), hasUnacknowledged: false }
  const group = { groupId: 2, forwarders: new Map([[0, forwarder]]), failed: () => {}, welcomed: () => {} }
  const peers = {
    start: "s1",
    outbound: new Set(),
    namedTenants: [],
    router: { id: "r", has: () => false, activated: () => {} },
    acceptWelcome: () => true,
    tenants: () => [],
    tenant: () => ({ logName: { current: "current" } }),
    indexOf: () => 0,
    after: (delayMs: number, task: () => void) => time.after(delayMs, task)
  }
  const outbound = new OutboundLink(link as never, group as never, peers as never)
  outbound.onFrame(encodeMessage({ is: "welcome", start: "s2", live: 0, logs: [["t", log, [900]]], routes, reusesIndexes }))
  outbound.onFrame(encodeMessage({ is: "acks", logs: [["t", 0, 900]] }))
  return { forwarder, link, outbound, time }
}

it("ignores such positions, and asks for a new welcome once it has sent messages under the new name", () => {
  const { forwarder, link, time } = welcomed("former", undefined)
  time.advance(1000)
  expect(link.close).not.toHaveBeenCalled()
  forwarder.hasUnacknowledged = true
  time.advance(1000)
  expect([forwarder.acknowledged.mock.calls.length, link.close.mock.calls.length]).toEqual([0, 1])
})

it.each([
  ["current", undefined],
  ["former", 1]
])("accepts positions after a welcome with the %s name and the routes %s", (log, routes) => {
  const { forwarder, link, time } = welcomed(log, routes)
  forwarder.hasUnacknowledged = true
  time.advance(1000)
  expect([forwarder.acknowledged.mock.calls, link.close.mock.calls]).toEqual([[[0, 900]], []])
})

it("does not apply a position in a retired tenant's log to the log of its successor", () => {
  const { forwarder, outbound } = welcomed("current", 1, true)
  forwarder.acknowledged.mockClear()
  outbound.retire("t", 0)
  outbound.onFrame(encodeMessage({ is: "acks", logs: [["t", 0, 900]] }))
  outbound.onFrame(encodeMessage({ is: "retired", tenant: "t", index: 0 }))
  outbound.onFrame(encodeMessage({ is: "acks", logs: [["t", 0, 1]] }))
  expect(forwarder.acknowledged.mock.calls).toEqual([[0, 1]])
})

it("closes the link to a group that cannot reuse the index of a retired tenant", () => {
  const { link, outbound } = welcomed("current", 1)
  outbound.retire("t", 0)
  expect(link.close).toHaveBeenCalledOnce()
})
