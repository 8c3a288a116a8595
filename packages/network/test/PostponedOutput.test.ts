/** Short answers to very many connections are written over several ticks, and each connection's bytes keep their order. */
import { MeterTable } from "@effectmq/metrics/core/MeterTable"
import { describe, expect, it } from "vitest"
import { defaultConnectionOptions } from "../src/connections/ConnectionOptions.js"
import type { Carrier } from "../src/connections/Carrier.js"
import { ConnectionHome } from "../src/connections/ConnectionHome.js"
import type { StreamConnection } from "../src/connections/StreamConnection.js"
import { postponedWritesPerTick, promptWritesPerTick, TickFlush } from "../src/pacing/TickFlush.js"
import { makePeers } from "./support/Peer.js"

const address = { remoteAddress: "192.0.2.1", remotePort: 1, localPort: 2, localAddress: undefined }
const total = promptWritesPerTick + 2 * postponedWritesPerTick + 10
const nothing = () => {}

/** Every connection of a fleet has written "a", and one tick has ended. The end of a connection is recorded as ".". */
const answeredFleet = (takesAtOnce = true) => {
  const tasks: Array<() => void> = []
  const flush = new TickFlush((run) => tasks.push(run))
  const sent = new Map<StreamConnection, string>()
  const send = (connection: StreamConnection, bytes: Buffer | string = ".") => {
    sent.set(connection, `${sent.get(connection) ?? ""}${bytes}`)
    return takesAtOnce
  }
  const carrier: Carrier<StreamConnection> = { send, end: send, abort: send, pauseReading: nothing, resumeReading: nothing }
  const listener = (length: number) => {
    const home = new ConnectionHome("tcp", defaultConnectionOptions, flush, makePeers().acceptor, new MeterTable(), nothing)
    return Array.from({ length }, () => home.accept(carrier, undefined, address, undefined))
  }
  const endTick = () => {
    for (const task of tasks.splice(0)) task()
    return sent.size
  }
  const [fleet, [link]] = [listener(total), listener(1)]
  for (const connection of [...fleet, link]) connection.write(Buffer.from("a"))
  endTick()
  return { endTick, fleet, last: fleet[total - 1], link, sent, tasks }
}

it("limits the writes of a tick, but does not postpone those of a listener with few connections", () => {
  const { endTick, last, link, sent, tasks } = answeredFleet()
  expect([sent.get(link), sent.get(last), last.bufferedBytes(), last.capacity]).toEqual(["a", undefined, 1, 0])
  const first = promptWritesPerTick + postponedWritesPerTick + 1
  expect([sent.size, endTick(), endTick()]).toEqual([first, first + postponedWritesPerTick, total + 1])
  endTick()
  expect([new Set(sent.values()), last.bufferedBytes(), tasks]).toEqual([new Set(["a"]), 0, []])
})

it("joins further short output with the postponed bytes, up to a limit", () => {
  const { endTick, fleet, last, sent } = answeredFleet()
  for (const connection of fleet) connection.write(Buffer.from("b"))
  endTick()
  expect([sent.get(last), last.bufferedBytes()]).toEqual([undefined, 2])
  for (const connection of fleet) connection.write(Buffer.alloc(1023, "c"))
  endTick()
  expect(sent.get(last)).toBe(`ab${"c".repeat(1023)}`)
})

describe.each([true, false])("the system takes writes at once: %s", (takesAtOnce) => {
  const long = "b".repeat(100_000)
  it.each<[string, (connection: StreamConnection) => void, string]>([
    ["a short write", (connection) => connection.write(Buffer.from("b")), "ab"],
    ["a long write", (connection) => connection.write(Buffer.from(long)), `a${long}`],
    ["a shared payload", (connection) => connection.writeShared(Buffer.from(long)), `a${long}`],
    ["a flush", (connection) => connection.flush(), "a"],
    ["a close", (connection) => connection.close("closed-by-broker"), "a."],
    ["an abort", (connection) => connection.destroy("closed-by-broker"), "a."]
  ])("writes postponed output once, and before %s", (_, act, expected) => {
    const { endTick, last, sent } = answeredFleet(takesAtOnce)
    act(last)
    for (let ticks = 0; ticks < 3; ticks++) {
      endTick()
      last.onSent()
    }
    expect([sent.get(last), last.bufferedBytes()]).toEqual([expected, 0])
  })
})
