/** A burst of short packets from very many connections is handled over several turns, and nothing is lost or reordered. */
import { MeterTable } from "@effectmq/metrics/core/MeterTable"
import { expect, it } from "vitest"
import { defaultConnectionOptions } from "../src/ConnectionOptions.js"
import type { Carrier } from "../src/internal/Carrier.js"
import { ConnectionHome } from "../src/internal/ConnectionHome.js"
import { chunksPerLook, waitingBytesMax } from "../src/internal/InputLine.js"
import type { StreamConnection } from "../src/internal/StreamConnection.js"
import { TickFlush } from "../src/internal/TickFlush.js"

const address = { remoteAddress: "192.0.2.1", remotePort: 1, localPort: 2, localAddress: undefined }
const nothing = () => {}
const carrier: Carrier = { send: () => true, end: nothing, abort: nothing, pauseReading: nothing, resumeReading: nothing }
const numbers = Array.from({ length: 3 * chunksPerLook }, (_, at) => String(at))

/** The first connections of a listener have each sent their number. Each chunk takes a millisecond. */
const burst = (connectionCount = 600) => {
  const tasks: Array<() => void> = []
  const heard: Array<string> = []
  const nowMs = () => heard.length
  const flush = new TickFlush((run) => tasks.push(run), undefined, nowMs)
  const handler = {
    onData: (chunk: Buffer) => heard.push(String(chunk)),
    onClose: nothing,
    onDrain: nothing,
    onShutdown: nothing
  }
  const home = new ConnectionHome("tcp", defaultConnectionOptions, flush, () => handler, new MeterTable(), nothing)
  const fleet = Array.from({ length: connectionCount }, () => home.accept(carrier, undefined, address, undefined))
  for (const [at, text] of numbers.entries()) fleet[at].onReceived(Buffer.from(text))
  const endTurn = () => {
    for (const task of tasks.splice(0)) task()
    return heard.length
  }
  const settle = () => {
    while (tasks.length > 0) endTurn()
  }
  return { endTurn, fleet, heard, last: fleet[numbers.length - 1], settle }
}

it("limits the time of each turn, and keeps the order in which the connections have sent", () => {
  const { endTurn, fleet, heard, last, settle } = burst()
  expect([endTurn(), endTurn()]).toEqual([chunksPerLook, 2 * chunksPerLook])
  last.onReceived(Buffer.from(" leaves"))
  fleet[500].onReceived(Buffer.from("returns"))
  settle()
  fleet[0].onReceived(Buffer.from("later"))
  expect(heard).toEqual([...numbers.slice(0, -1), "95 leaves", "returns", "later"])
})

it("does not apply to a listener with few connections", () => {
  expect(burst(100).heard).toEqual(numbers)
})

it("keeps a connection's order when the listener loses most connections meanwhile", () => {
  const { fleet, heard, last, settle } = burst()
  for (const connection of fleet.slice(100)) connection.onClosed()
  last.onReceived(Buffer.from("!"))
  settle()
  expect(heard.at(-1)).toBe("95!")
})

const long = "x".repeat(waitingBytesMax)

it.each<[string, (connection: StreamConnection) => void, Array<string>]>([
  ["the peer ends", (connection) => connection.onEnded(), ["95"]],
  ["the peer resets the connection", (connection) => connection.onClosed(), ["95"]],
  ["more arrives than may wait", (connection) => connection.onReceived(Buffer.from(long)), ["95", long]]
])("handles waiting input at once, and only once, when %s", (_, act, expected) => {
  const { heard, last, settle } = burst()
  act(last)
  expect(heard.slice(chunksPerLook)).toEqual(expected)
  settle()
  expect(heard.filter((text) => text === "95")).toHaveLength(1)
})
