import type { Socket } from "node:net"
import { PassThrough } from "node:stream"
import { setImmediate as nextTurn } from "node:timers/promises"
import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { beforeEach, expect, it } from "vitest"
import type { Arrival } from "../src/listeners/AcceptGate.js"
import {
  contendedHandshakeMsMax,
  handshakeBytes,
  handshakeBytesMax,
  HandshakeLine,
  orderlyWaitMsMax,
  promptHandshakesMax
} from "../src/listeners/tls/HandshakeLine.js"

const recordOf = (text: string) => Buffer.from(`\x16\x03\x01\x00${String.fromCharCode(text.length)}${text}`)

let budget = new Budget()
beforeEach(() => void (budget = new Budget()))

const budgetFor = (handshakes: number) => budget.update({ workingBytes: 8 * (handshakes + 0.5) * handshakeBytes })

const refusesNow = () => false

/** A line at which clients have arrived in one turn. Each has sent its number as its first message. Number 0 is the last that need not wait. */
const lineOf = async (count: number, gateRefuses = refusesNow) => {
  const [begun, tasks, clock] = [[] as Array<string>, [] as Array<() => void>, { nowMs: 0 }]
  const begin = (socket: Socket) => void begun.push(String(socket.read()).slice(5))
  const line = new HandshakeLine(budget, begin, tasks.push.bind(tasks), () => clock.nowMs)
  const refused: Array<number> = []
  for (let at = 1; at < promptHandshakesMax; at++)
    line.enter(
      new PassThrough() as unknown as Socket,
      { gate: { refusesNow, refuse: () => refused.push(at) } } as unknown as Arrival
    )
  expect(begun.splice(0)).toHaveLength(promptHandshakesMax - 1)
  const sockets = Array.from({ length: count }, (_, at) => {
    const socket = new PassThrough()
    socket.write(recordOf(String(at)))
    const gate = { refusesNow: gateRefuses, setQueued: () => {}, refuse: () => socket.destroy() }
    line.enter(socket as unknown as Socket, { gate } as unknown as Arrival)
    return socket
  })
  await nextTurn()
  const finish = () => {
    while (tasks.length > 0) tasks.shift()?.()
    return begun.join("")
  }
  return { begun, clock, finish, line, refused, sockets }
}

it("begins the first handshakes of a burst at once, and the others in order with their first bytes", async () => {
  const { begun, finish } = await lineOf(7)
  expect(begun).toEqual(["0"])
  expect(finish()).toBe("0123456")
})

it("begins no handshake for a client that has left", async () => {
  const { finish, sockets } = await lineOf(7)
  for (const at of [1, 2, 3, 5]) sockets[at].end()
  await nextTurn()
  expect(finish()).toBe("046")
})

it("serves the newest clients first once the wait is long", async () => {
  const { clock, finish } = await lineOf(7)
  clock.nowMs = orderlyWaitMsMax + 1
  expect(finish()).toBe("0654321")
})

it("begins no handshake for an accepted client once memory has run out", async () => {
  let placesLeft = 3
  const { finish } = await lineOf(7, () => --placesLeft < 0)
  expect(finish()).toBe("012")
  expect(budget.of.handshakes.bytes).toBe((promptHandshakesMax + 2) * handshakeBytes)
})

it("begins a handshake only once its first record is whole", async () => {
  budgetFor(2 * promptHandshakesMax)
  const { finish, line } = await lineOf(1)
  const [socket, record] = [new PassThrough(), recordOf("late")]
  expect(finish()).toBe("0")
  line.enter(socket as unknown as Socket, { gate: { refusesNow, setQueued: () => {} } } as unknown as Arrival)
  for (const byte of record) {
    expect(finish()).toBe("0")
    socket.write(Buffer.of(byte))
    await nextTurn()
  }
  expect(finish()).toBe("0late")
})

it("lets clients wait for the memory of unfinished handshakes, and ends a slow one for the newest client", async () => {
  budgetFor(2 * promptHandshakesMax)
  const { clock, finish, refused, sockets } = await lineOf(7)
  budgetFor(promptHandshakesMax + 1)
  expect(finish()).toBe("01")
  sockets[0].destroy()
  await nextTurn()
  expect([finish(), refused]).toEqual(["012", []])
  clock.nowMs = contendedHandshakeMsMax
  await expect.poll(finish).toBe("0126543")
  expect(refused).toEqual([1, 2, 3, 4])
})

it("begins only as many handshakes as the spare memory would cover at their largest size", async () => {
  budgetFor(2 * promptHandshakesMax)
  const ofOtherListeners = 10
  const { finish } = await lineOf(7)
  budget.of.handshakes.take(ofOtherListeners * handshakeBytes)
  budget.update({ spareBytes: (promptHandshakesMax + ofOtherListeners + 2.5) * handshakeBytesMax })

  expect(finish()).toBe("012")
})

it("refuses a waiting client that sends more than any hello", async () => {
  const { sockets } = await lineOf(2)
  sockets[1].write(Buffer.alloc(20_000))
  await nextTurn()
  expect(sockets[1].destroyed).toBe(true)
})

it("refuses the other clients with long hellos before it has read them", async () => {
  budgetFor(2 * promptHandshakesMax)
  const { finish, sockets } = await lineOf(5)
  const inputBytesOf = (socket: object) => (socket === sockets[2] ? 100 : 20_000)
  budget.clients.sockets = { outputBytesMax: 0, limitBuffers() {}, discardOutput() {}, inputBytesOf }

  sockets[1].write(Buffer.alloc(20_000))
  await nextTurn()
  expect([finish(), sockets[0].destroyed]).toEqual(["02", false])
})
