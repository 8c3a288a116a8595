import { expect, it } from "vitest"
import { OwnRoutes } from "../src/cluster/core/OwnRoutes.js"
import { InboundLink } from "../src/cluster/links/InboundLink.js"
import { decodeMessage, encodeMessage, type PeerMessage } from "../src/cluster/links/PeerMessages.js"
import { wholeTable } from "../src/cluster/routes/RouteFeed.js"

it("sends a large table of routes in several turns, and later changes behind it", () => {
  const own = new OwnRoutes(() => {})
  for (let at = 0; at < 5000; at++) own.subscribed(`devices/${at}/commands`, true, 1)
  own.take()
  const said: Array<PeerMessage> = []
  const link = { saturated: false, send: (frame: Uint8Array) => said.push(decodeMessage(frame)) }
  const tasks: Array<() => void> = []
  const inbound = new InboundLink(link as never, {} as never, { afterTick: (task: () => void) => tasks.push(task) } as never)
  const turn = () => {
    const sent = said.splice(0).map((message) => (message.is === "routes" ? message.changes.length : message.is))
    for (const task of tasks.splice(0)) task()
    return sent
  }
  inbound.sendAll(wholeTable(new Map([["default", { own }]]), 1))
  inbound.send(encodeMessage({ is: "routes", tenant: "default", number: 2, changes: [["a", 1]] }))
  const full = [500, 500, 500]
  expect([turn(), turn(), turn(), turn(), turn()]).toEqual([full, full, full, [500, "whole", 1], []])
})
