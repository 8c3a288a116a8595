/** A scan of deadlines must not visit all connections, nor end all that are due in one turn. */
import { MeterTable } from "@effectmq/metrics/core/MeterTable"
import { expect, it, vi } from "vitest"
import { defaultConnectionOptions } from "../src/connections/ConnectionOptions.js"
import type { Carrier } from "../src/connections/Carrier.js"
import type { StreamConnection } from "../src/connections/StreamConnection.js"
import { expiriesPerTurn, scanIntervalMs } from "../src/connections/ConnectionDeadlines.js"
import { ConnectionHome } from "../src/connections/ConnectionHome.js"
import { ConnectionSet, idsPerPart } from "../src/connections/ConnectionSet.js"
import { closing } from "../src/connections/ConnectionState.js"
import { TickFlush } from "../src/pacing/TickFlush.js"
import { Peer } from "./support/Peer.js"

const nothing = () => {}
const carrier: Carrier<StreamConnection> = {
  send: () => true,
  end: nothing,
  abort: nothing,
  pauseReading: nothing,
  resumeReading: nothing
}
const byte = Buffer.of(1)

const makeHome = () => {
  const tasks: Array<() => void> = []
  const flush = new TickFlush((run) => tasks.push(run))
  const home = new ConnectionHome("tcp", defaultConnectionOptions, flush, (one) => new Peer(one), new MeterTable(), nothing)
  let nowMs = 0
  const connect = (idleTimeoutMs: number) => {
    const connection = home.accept(carrier, undefined, { remoteAddress: "", remotePort: 1, localPort: 2 }, undefined)
    connection.established()
    connection.setIdleTimeout(idleTimeoutMs)
    return connection
  }
  const scan = (count = 1) => {
    for (let left = count; left > 0; left--) home.scan((nowMs += scanIntervalMs))
  }
  const turn = () => {
    for (const task of tasks.splice(0)) task()
  }
  return { connect, scan, turn }
}

it("does not look at a silent connection before its deadline", () => {
  const { connect, scan } = makeHome()
  const connection = connect(10_000)
  scan()
  const looks = vi.fn(() => true)
  Object.defineProperty(connection, "isEstablished", { get: looks })
  scan(39)
  expect(looks).not.toHaveBeenCalled()
  scan()
  expect(connection.reasonGiven()).toBe("idle-timeout")
})

it("counts from the last chunk, follows a shorter timeout, and waits for a paused connection", () => {
  const { connect, scan } = makeHome()
  const [heard, shortened, paused] = [connect(1100), connect(60_000), connect(1100)]
  const ended = () => [heard, shortened, paused].map(({ state }) => state >= closing)
  scan(3)
  heard.onReceived(byte)
  shortened.setIdleTimeout(1100)
  paused.pause(1)
  scan(5)
  expect(ended()).toEqual([false, false, false])
  scan()
  expect(ended()).toEqual([true, true, false])
  paused.resume(1)
  scan(5)
  expect(ended()[2]).toBe(false)
  scan()
  expect(ended()[2]).toBe(true)
})

it("ends connections that are due together in several turns, and spares one that speaks meanwhile", () => {
  const { connect, scan, turn } = makeHome()
  const connections = Array.from({ length: expiriesPerTurn + 2 }, () => connect(1000))
  const endedCount = () => connections.filter(({ state }) => state >= closing).length
  scan(5)
  expect(endedCount()).toBe(expiriesPerTurn)
  connections.at(-1)?.onReceived(byte)
  turn()
  expect(endedCount()).toBe(expiriesPerTurn + 1)
  scan(5)
  expect(endedCount()).toBe(expiriesPerTurn + 2)
})

it("lists connections oldest first, across the parts of its set", () => {
  const set = new ConnectionSet<{ readonly id: number }>()
  const all = [1, 2, idsPerPart, 3 * idsPerPart].map((id) => ({ id }))
  for (const one of all) set.add(one)
  for (const one of [all[2], all[2]]) set.delete(one)
  expect([set.size, [...set]]).toEqual([3, [all[0], all[1], all[3]]])
})
