/** All connections of a listener or of a relay end in steps. */
import { Meters } from "@effectmq/metrics/Meters"
import { layerMemory } from "@effectmq/metrics/PrometheusMeters"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { defaultConnectionOptions } from "../src/connections/ConnectionOptions.js"
import { RelayKind, textFrame } from "../src/nodes/relay/core/RelayFrame.js"
import type { Carrier } from "../src/connections/Carrier.js"
import type { StreamConnection } from "../src/connections/StreamConnection.js"
import { ConnectionHome } from "../src/connections/ConnectionHome.js"
import { endedPerTurn } from "../src/pacing/endInSteps.js"
import { RelayHost } from "../src/nodes/relay/RelayHost.js"
import { open } from "../src/connections/ConnectionState.js"
import { TickFlush } from "../src/pacing/TickFlush.js"
import { makePeers } from "./support/Peer.js"

const total = 2 * endedPerTurn + 10
const inSteps = [endedPerTurn, 2 * endedPerTurn, total]
const address = { remoteAddress: "192.0.2.1", remotePort: 1, localPort: 2, localAddress: undefined }
const carrier: Carrier<StreamConnection> = { send: () => true, end() {}, abort() {}, pauseReading() {}, resumeReading() {} }

const makeHome = () => {
  const tasks: Array<() => void> = []
  const later = (task: () => void) => void tasks.push(task)
  const { acceptor, peers } = makePeers()
  const meters = Effect.runSync(Effect.provide(Meters, layerMemory))
  const home = new ConnectionHome("tcp", defaultConnectionOptions, new TickFlush(later), acceptor, meters, () => {})
  const countsByTurn = (count: () => number) => {
    const counts = [count()]
    while (tasks.length > 0) {
      for (const task of tasks.splice(0)) task()
      counts.push(count())
    }
    return counts
  }
  const accept = () => home.accept(carrier, undefined, address, undefined)
  return { accept, countsByTurn, home, later, peers }
}

it("a shutdown tells the handlers in steps, and destroys the connections in steps", () => {
  const { accept, countsByTurn, home, peers } = makeHome()
  const connections = Array.from({ length: total }, accept)
  home.beginShutdown()
  expect(countsByTurn(() => peers.filter(({ shutdowns }) => shutdowns === 1).length)).toEqual(inSteps)
  home.destroyAll()
  expect(countsByTurn(() => connections.filter(({ state }) => state !== open).length)).toEqual(inSteps)
})

it("dismissed clients get no further input handled, and later ones stay", () => {
  const { accept, countsByTurn, home, peers } = makeHome()
  const connections = Array.from({ length: total }, accept)
  home.dismissAll()
  const newcomer = accept()
  for (const connection of [connections.at(-1), newcomer]) connection?.onReceived(Buffer.from("x"))
  expect(peers.slice(-2).map(({ receivedBytes }) => receivedBytes)).toEqual([0, 1])
  const toldCounts = countsByTurn(() => peers.filter(({ shutdowns }) => shutdowns === 1).length)
  expect([toldCounts, newcomer.state]).toEqual([[endedPerTurn + 1, 2 * endedPerTurn + 1, total], open])
})

it("a dismissed connection is closed before its handler continues with earlier input", () => {
  const { accept, home } = makeHome()
  const last = Array.from({ length: total }, accept).at(-1)
  home.dismissAll()
  const wasOpen = [last?.state === open]
  last?.runHandler(() => void wasOpen.push(last.state === open))
  expect(wasOpen).toEqual([true, false])
})

it("the relayed connections of a lost node end in steps", () => {
  const { countsByTurn, home, later, peers } = makeHome()
  const link = { peerNodeId: 2, peerAddress: "", saturated: false, send() {}, close() {} }
  const host = new RelayHost(link, (opening, relay, end) => home.accept(relay, end, opening, undefined), later)
  const opening = JSON.stringify({ protocol: "mqtt", transport: "tcp", ...address, word: {} })
  for (let number = 1; number <= total; number++) host.onFrame(textFrame(RelayKind.open, number, opening))
  host.onClose()
  expect(countsByTurn(() => peers.filter(({ closeReason }) => closeReason === "peer-reset").length)).toEqual(inSteps)
})
