import process from "node:process"
import { it } from "@effect/vitest"
import { Socket } from "node:net"
import * as Effect from "effect/Effect"
import { expect } from "vitest"
import type { StreamConnection } from "../src/connections/StreamConnection.js"
import { TcpHandles } from "../src/sockets/TcpHandles.js"
import { passesSelfTest } from "../src/sockets/testedHandles.js"
import { harnesses } from "./support/Harness.js"
import { makePeers } from "./support/Peer.js"
import { until } from "./support/until.js"

const carriers = harnesses.filter(({ name }) => name.startsWith("tcp"))

it.live.each(carriers)("$name gets its carrier", (harness) =>
  Effect.gen(function* () {
    const { acceptor, peers } = makePeers()
    yield* (yield* harness.start({}, acceptor)).connect
    yield* until("accepted", () => peers.length === 1)
    const { socket } = peers[0].connection as StreamConnection
    expect(socket instanceof Socket).toBe(harness.name !== "tcp" || process.platform !== "linux")
  }).pipe(Effect.provide(harness.layer()))
)

it.live.each(carriers)("$name never changes a chunk that it has handed over", (harness) =>
  Effect.gen(function* () {
    const { acceptor, peers } = makePeers()
    const client = yield* (yield* harness.start({}, acceptor)).connect
    const sent = [1, 60, 5000, 70_000, 2, 200_000, 3].map((size, at) => Buffer.alloc(size, at + 1))
    let total = 0
    for (const bytes of sent) {
      total += bytes.length
      client.write(bytes)
      yield* until("received", () => peers[0]?.receivedBytes === total)
    }
    expect(peers[0].received().equals(Buffer.concat(sent))).toBe(true)
  }).pipe(Effect.provide(harness.layer()))
)

it.live.each(carriers)("$name keeps the order of the bytes that a handler absorbs, also across pauses and yields", (harness) =>
  Effect.gen(function* () {
    const parts: Array<Buffer> = []
    let [offerCount, receivedBytes] = [0, 0]
    const take = (bytes: Buffer) => (receivedBytes += parts[parts.push(bytes) - 1].length)
    const { acceptor, peers } = makePeers((peer) => {
      const { connection } = peer
      connection.established()
      const absorb = (shared: Buffer, length: number) =>
        ++offerCount % 3 !== 0 && take(Buffer.from(shared.subarray(0, length))) > 0
      Object.assign(peer, { absorb })
      peer.onChunk = (chunk) => {
        take(chunk)
        if (offerCount % 2 === 0) return connection.budget.yield(() => {})
        connection.pause(1)
        setImmediate(() => connection.resume(1))
      }
    })
    const client = yield* (yield* harness.start({}, acceptor)).connect
    const sent = Buffer.alloc(2_000_000, "a period of 23 letters.")
    client.write(sent)
    yield* until("received", () => receivedBytes >= sent.length)
    const connection = peers[0].connection as StreamConnection
    expect([Buffer.concat(parts).equals(sent), connection.receivedBytes]).toEqual([true, sent.length])
    expect(offerCount > 0).toBe(!(connection.socket instanceof Socket))
  }).pipe(Effect.provide(harness.layer()))
)

for (const size of [100, 300_000])
  it.live.each(carriers)(`$name hands over ${size} bytes that arrive during pauses before the peer's end`, (harness) =>
    Effect.gen(function* () {
      const { acceptor, peers } = makePeers((peer) => {
        peer.connection.pause(1)
        peer.onChunk = () => peer.connection.pause(1)
      })
      const client = yield* (yield* harness.start({}, acceptor)).connect
      const sent = Buffer.alloc(size, "a period of 23 letters.")
      client.write(sent)
      client.end()
      yield* until("closed", () => {
        setImmediate(() => peers[0]?.connection.resume(1))
        return peers[0]?.closes === 1
      })
      expect([peers[0].received().equals(sent), peers[0].closeReason]).toEqual([true, "peer-closed"])
    }).pipe(Effect.provide(harness.layer()))
  )

it.each(["accept", "detach", "write", "shutDown"])("the self-test fails if %s no longer works", async (method) => {
  const broken = () => {
    throw new Error("changed")
  }
  expect(await passesSelfTest(Object.assign(new TcpHandles(), { [method]: broken }))).toBe(false)
})

it.each([
  ["works", true],
  ["fails", false]
])("the self-test has a write that stays pending and %s", async (_, works) => {
  const handles = new TcpHandles()
  const write = handles.write.bind(handles)
  let pendingCount = 0
  handles.write = (...given) => {
    const outcome = write(...given)
    if (outcome !== "pending") return outcome
    pendingCount++
    return works ? outcome : "failed"
  }
  expect([await passesSelfTest(handles), pendingCount]).toEqual([works, 1])
})
