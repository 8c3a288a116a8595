import { expect, it, vi } from "vitest"
import { RelayKind, textFrame } from "../src/nodes/relay/core/RelayFrame.js"
import { RelayHost } from "../src/nodes/relay/RelayHost.js"

it("ends the link at an opening that does not match its schema", () => {
  const [accept, close] = [vi.fn(), vi.fn()]
  const host = new RelayHost({ peerNodeId: 2, peerAddress: "", saturated: false, send: () => {}, close }, accept, () => {})
  host.onFrame(textFrame(RelayKind.open, 1, '{"protocol":"mqtt","transport":"tcp","remotePort":1,"localPort":2}'))
  expect(close.mock.calls).toEqual([[expect.stringContaining("the field remoteAddress is missing or invalid")]])
  expect([accept.mock.calls, host.size]).toEqual([[], 0])
})
