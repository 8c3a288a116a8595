/** A burst of short packets from very many connections is handled over several turns, and nothing is lost or reordered. */
import { MeterTable } from "@effectmq/metrics/core/MeterTable"
import { expect, it } from "vitest"
import type { ConnectionAcceptor } from "../src/connections/Connection.js"
import { defaultConnectionOptions } from "../src/connections/ConnectionOptions.js"
import { RelayKind, textFrame } from "../src/nodes/relay/core/RelayFrame.js"
import type { Carrier } from "../src/connections/Carrier.js"
import { ConnectionHome } from "../src/connections/ConnectionHome.js"
import { closed, ending, open } from "../src/connections/ConnectionState.js"
import { overdueMs, promptChunks, turnMsMax, waitingBytesMax } from "../src/pacing/InputLine.js"
import { RelayHost } from "../src/nodes/relay/RelayHost.js"
import type { StreamConnection } from "../src/connections/StreamConnection.js"
import { TickFlush } from "../src/pacing/TickFlush.js"

const address = { remoteAddress: "192.0.2.1", remotePort: 1, localPort: 2, localAddress: undefined }
const nothing = () => {}
const carrier: Carrier<StreamConnection> = {
  send: () => true,
  end: nothing,
  abort: nothing,
  pauseReading: nothing,
  resumeReading: nothing
}
const numbers = Array.from({ length: 3 * promptChunks }, (_, at) => String(at))

/** The first connections of a listener have each sent their number. Each chunk takes a millisecond. */
const burst = (connectionCount = 600) => {
  const tasks: Array<() => void> = []
  const heard: Array<string> = []
  const otherWork = { ms: 0 }
  const nowMs = () => heard.length + otherWork.ms
  const flush = new TickFlush((run) => tasks.push(run), undefined, nowMs)
  const acceptor: ConnectionAcceptor = (connection) => ({
    onData: (chunk) => {
      heard.push(String(chunk))
      if (chunk.includes("pause")) connection.pause(1)
      if (chunk.includes("login")) connection.established()
    },
    onClose: nothing,
    onDrain: nothing,
    onShutdown: () => connection.close("drain")
  })
  const home = new ConnectionHome("tcp", defaultConnectionOptions, flush, acceptor, new MeterTable(), nothing)
  const fleet = Array.from({ length: connectionCount }, () => home.accept(carrier, undefined, address, undefined))
  for (const [at, text] of numbers.entries()) fleet[at].onReceived(Buffer.from(text))
  const endTurn = () => {
    for (const task of tasks.splice(0)) task()
    return heard.length
  }
  const settle = () => {
    while (tasks.length > 0) endTurn()
  }
  return { endTurn, fleet, heard, home, otherWork, last: fleet[numbers.length - 1], settle }
}

it("limits the time of each turn, and keeps the order in which the connections have sent", () => {
  const { endTurn, fleet, heard, last, settle } = burst()
  expect([endTurn(), endTurn()]).toEqual([promptChunks, promptChunks + turnMsMax])
  last.onReceived(Buffer.from("leaves"))
  fleet[500].onReceived(Buffer.from("returns"))
  settle()
  fleet[0].onReceived(Buffer.from("later"))
  expect(heard).toEqual([...numbers, "leaves", "returns", "later"])
})

it("does not apply to a listener with few connections", () => {
  expect(burst(100).heard).toEqual(numbers)
})

it("keeps a connection's order when the listener loses most connections meanwhile", () => {
  const { fleet, heard, last, settle } = burst()
  for (const connection of fleet.slice(100)) connection.onClosed()
  last.onReceived(Buffer.from("!"))
  settle()
  expect(heard.slice(-2)).toEqual(["95", "!"])
})

const long = "x".repeat(waitingBytesMax)

it.each<[string, (connection: StreamConnection) => void, Array<string>]>([
  ["the peer ends", (connection) => connection.onEnded(), ["95"]],
  ["the peer resets the connection", (connection) => connection.onClosed(), ["95"]],
  ["the node stops", (connection) => connection.onShutdown(), ["95"]],
  ["more arrives than may wait", (connection) => connection.onReceived(Buffer.from(long)), ["95", long]]
])("handles waiting input at once, and only once, when %s", (_, act, expected) => {
  const { heard, last, settle } = burst()
  act(last)
  expect(heard.slice(promptChunks)).toEqual(expected)
  settle()
  expect(heard.filter((text) => text === "95")).toHaveLength(1)
})

it.each([true, false])("the peer's end does not overtake input behind a pause (the input still waits: %s)", (isWaiting) => {
  const { last, settle } = burst()
  for (const text of ["pause", "more"]) last.onReceived(Buffer.from(text))
  if (!isWaiting) settle()
  last.onEnded()
  last.resume(1)
  last.pause(1)
  settle()
  expect(last.state).toBe(open)
  last.resume(1)
  settle()
  expect([last.state, last.reasonGiven()]).toEqual([ending, "peer-closed"])
})

it("the peer's end is seen at once if its last chunk has caused the pause", () => {
  const { last } = burst()
  last.onReceived(Buffer.from("pause"))
  last.onEnded()
  expect(last.state).toBe(ending)
})

it("a connection that was handed on does not wait", () => {
  const { heard, last } = burst()
  last.handTo(last.handler)
  last.onReceived(Buffer.from("relayed"))
  expect(heard.slice(promptChunks)).toEqual(["95", "relayed"])
})

it("the end of a relayed client waits for a paused handler", () => {
  const { fleet, home, settle } = burst()
  const link = { peerNodeId: 2, peerAddress: "test", saturated: false, send: nothing, close: nothing }
  const host = new RelayHost(
    link,
    (_, relayCarrier, socket) => (fleet[0] = home.accept(relayCarrier, socket, address, undefined)),
    (task) => home.flush.later(task)
  )
  host.onFrame(textFrame(RelayKind.open, 1, JSON.stringify({ ...address, protocol: "mqtt", transport: "tcp", word: null })))
  host.onFrame(textFrame(RelayKind.data, 1, "pause"))
  host.onFrame(textFrame(RelayKind.close, 1, "peer-closed"))
  settle()
  expect(fleet[0].state).toBe(open)
  fleet[0].resume(1)
  settle()
  expect(fleet[0].state).toBe(closed)
})

it("handles waiting input before it decides whether a deadline has passed", () => {
  const { fleet, home, last } = burst()
  last.onReceived(Buffer.from("login"))
  for (const nowMs of [1, 2 * defaultConnectionOptions.connectTimeoutMs]) home.scan(nowMs)
  expect([last.state, fleet[94].reasonGiven()]).toEqual([open, "connect-timeout"])
})

it.each([
  [overdueMs / 2, promptChunks + turnMsMax],
  [overdueMs + 1, numbers.length]
])("after %i ms of other work, the next turn reaches chunk %i", (ms, count) => {
  const { endTurn, otherWork } = burst()
  endTurn()
  otherWork.ms = ms
  expect(endTurn()).toBe(count)
})
