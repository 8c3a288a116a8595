import { expect, it, vi } from "vitest"
import { OutboundLink } from "../src/cluster/links/OutboundLink.js"
import { encodeMessage } from "../src/cluster/links/PeerMessages.js"

const connected = () => {
  const link = { send: () => {}, close: vi.fn() }
  const forwarder = { acknowledged: vi.fn() }
  const group = { groupId: 2, forwarders: new Map([[0, forwarder]]), failed: () => {}, welcomed: () => {} }
  const peers = {
    start: "s1",
    outbound: new Set(),
    namedTenants: [],
    router: { id: "r", has: () => false, activated: () => {} },
    acceptWelcome: () => true,
    tenants: () => [],
    indexOf: () => 0
  }
  const outbound = new OutboundLink(link as never, group as never, peers as never)
  return { forwarder, link, outbound }
}

const welcomed = () => {
  const { forwarder, link, outbound } = connected()
  outbound.onFrame(encodeMessage({ is: "welcome", start: "s2", live: 0, logs: [["t", "log", [900]]], routes: 1 }))
  outbound.onFrame(encodeMessage({ is: "acks", logs: [["t", 0, 900]] }))
  return { forwarder, link, outbound }
}

it("applies the positions that the other group acknowledges", () => {
  const { forwarder, link } = welcomed()
  expect([forwarder.acknowledged.mock.calls, link.close.mock.calls]).toEqual([[[0, 900]], []])
})

it("does not apply a position in a retired tenant's log to the log of its successor", () => {
  const { forwarder, outbound } = welcomed()
  forwarder.acknowledged.mockClear()
  outbound.retire("t", 0)
  outbound.onFrame(encodeMessage({ is: "acks", logs: [["t", 0, 900]] }))
  outbound.onFrame(encodeMessage({ is: "retired", tenant: "t", index: 0 }))
  outbound.onFrame(encodeMessage({ is: "acks", logs: [["t", 0, 1]] }))
  expect(forwarder.acknowledged.mock.calls).toEqual([[0, 1]])
})

it("closes the link if a tenant is retired before the welcome", () => {
  const { link, outbound } = connected()
  outbound.retire("t", 0)
  expect(link.close).toHaveBeenCalledOnce()
})
