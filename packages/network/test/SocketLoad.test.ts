import { expect, it } from "vitest"
import { connectionsMin, fleetHandshakesMin, lowAfterMs, SocketLoad } from "../src/threads/SocketLoad.js"

const makeLoad = () => {
  const times = { active: 0, idle: 0 }
  const load = new SocketLoad(() => ({ ...times }))
  const pass = (ms: number, { busyShare = 1, connections = 400, transfersPerMs = 100 } = {}): boolean => {
    for (let elapsedMs = 0; elapsedMs < ms; elapsedMs++) {
      times.active += busyShare
      times.idle += 1 - busyShare
      for (let count = 0; count < transfersPerMs; count++) load.noteTransfer(count % connections)
      if (elapsedMs % 250 === 0) load.sample()
    }
    return load.isHigh
  }
  return { load, pass }
}

it.each([
  ["a busy fleet", 600, {}, true],
  ["a short burst", 100, {}, false],
  ["a few busy clients", 2000, { connections: connectionsMin - 1 }, false],
  ["a fleet that leaves the main thread mostly idle", 2000, { busyShare: 0.2, transfersPerMs: 20 }, false],
  ["other work than sockets", 2000, { transfersPerMs: 2 }, false]
])("judges %s", (_, ms, traffic, isHigh) => expect(makeLoad().pass(ms, traffic)).toBe(isHigh))

it("stays high while the threads relieve the main thread and during pauses, and falls for a lone client", () => {
  const { pass } = makeLoad()
  pass(600)
  expect(pass(2 * lowAfterMs, { busyShare: 0.05, transfersPerMs: 20 })).toBe(true)
  expect(pass(lowAfterMs / 2, { busyShare: 0, transfersPerMs: 0 })).toBe(true)
  expect(pass(lowAfterMs, { connections: 1 })).toBe(false)
})

it("recognises a fleet by its handshakes, and forgets it", () => {
  const { load } = makeLoad()
  const arrive = (fromMs: number, gapMs: number) =>
    Array.from({ length: fleetHandshakesMin }, (_, index) => load.noteHandshake(fromMs + index * gapMs)).indexOf(true)
  expect([arrive(0, 100), arrive(10_000, 1), arrive(11_000, 100), arrive(30_000, 100)]).toEqual([
    -1,
    fleetHandshakesMin - 1,
    0,
    -1
  ])
})
