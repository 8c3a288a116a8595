import { MeterTable } from "@effectmq/metrics/core/MeterTable"
import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { Pace } from "@effectmq/runtime/memory/Pace"
import { describe, expect, it, onTestFinished } from "vitest"
import { workUnitsPerTurn, yieldUntil } from "../src/budgets/ConnectionBudget.js"
import { defaultConnectionOptions } from "../src/connections/ConnectionOptions.js"
import type { Carrier } from "../src/connections/Carrier.js"
import type { StreamConnection } from "../src/connections/StreamConnection.js"
import { ConnectionHome } from "../src/connections/ConnectionHome.js"
import { IntakeLine } from "../src/pacing/IntakeLine.js"
import { TickFlush } from "../src/pacing/TickFlush.js"
import { MemoryAccount, AccountPool } from "../src/budgets/AccountPool.js"

const budget = new Budget()

const nothing = () => {}
/** Keeps what it is sent until the test calls `onSent`. Its socket is the number of unread bytes. */
const carrier: Carrier<StreamConnection> = {
  send: () => false,
  unreadBytes: ({ socket }) => Number(socket),
  end: nothing,
  abort: nothing,
  pauseReading: nothing,
  resumeReading: nothing
}

const refill = (intakeBytes: number) => {
  budget.intake.renew(intakeBytes)
}

/** A protocol in which each letter costs half a turn. */
const makeNode = (nowMs?: () => number) => {
  const tasks: Array<() => void> = []
  const events: Array<string> = []
  const memory = new AccountPool(() => 1_000_000)
  const home = new ConnectionHome(
    "tcp",
    defaultConnectionOptions,
    new TickFlush((run) => tasks.push(run), undefined, nowMs),
    (connection) => {
      const work = connection.budget
      const handle = (letters: Array<string>): void => {
        while (letters.length > 0) {
          events.push(letters.shift() as string)
          if (work.charge(workUnitsPerTurn / 2)) return work.yield(() => handle(letters))
        }
      }
      return {
        onData: (chunk) => handle([...chunk.toString()]),
        onEvicted: () => events.push(`evicted ${work.tenant}`),
        onClose: () => events.push("."),
        onDrain: nothing,
        onShutdown: nothing
      }
    },
    new MeterTable(),
    (error) => events.push(String(error)),
    { memory, memoryBudget: budget }
  )
  const connect = (tenant = "", unreadBytes = 0) => {
    const connection = home.accept(carrier, unreadBytes, { remoteAddress: "", remotePort: 1, localPort: 2 }, undefined)
    connection.budget.tenant = tenant
    return connection
  }
  const seen = () => events.splice(0).join("")
  const turn = () => {
    for (const task of tasks.splice(0)) task()
    return seen()
  }
  return { connect, memory, seen, turn }
}

describe("the work budget", () => {
  it("gives busy connections one turn between them, and a quiet one its own", () => {
    const { connect, seen, turn } = makeNode()
    const quiet = connect()
    connect().onReceived(Buffer.from("aaaaa"))
    connect().onReceived(Buffer.from("bbbbb"))
    expect(seen()).toBe("aabb")
    for (const expected of ["qaa", "qbb", "qab", "q"]) {
      quiet.onReceived(Buffer.from("q"))
      expect(turn()).toBe(expected)
    }
  })

  it("is cut short when many connections become busy in the same turn", () => {
    const { connect, seen } = makeNode(() => 0)
    for (const letter of "abcde") connect().onReceived(Buffer.from(letter.repeat(5)))
    expect(seen()).toBe("aabbccde")
  })

  it("handles all that a peer sent before it hung up, in order", () => {
    const { connect, seen, turn } = makeNode()
    const connection = connect()
    connection.onReceived(Buffer.from("abc"))
    connection.onReceived(Buffer.from("de"))
    connection.close("peer-closed")
    connection.onClosed()
    expect([seen(), turn(), turn()]).toEqual(["ab", "cd", "e."])
  })

  it.each([
    ["the protocol releases them", "a."],
    ["the broker closes the connection", "."]
  ])("holds back chunks and the peer's end until %s", (_, handled) => {
    const { connect, turn } = makeNode()
    const connection = connect()
    const release = connection.budget.holdInput()
    connection.onReceived(Buffer.from("a"))
    connection.close("peer-closed")
    connection.onClosed()
    expect(turn()).toBe("")
    if (handled === ".") connection.close("connect-timeout")
    else release()
    expect(turn()).toBe(handled)
  })

  it("continues after resolved promises in the same turn, before held input, until the budget is spent", async () => {
    const { connect, seen, turn } = makeNode()
    const connection = connect()
    let resumedCount = 0
    const wait = () => yieldUntil(connection.budget, Promise.resolve(), () => ++resumedCount < 1500 && wait())
    wait()
    connection.onReceived(Buffer.from("a"))
    await new Promise(setImmediate)
    expect([resumedCount > 200, resumedCount < 1500, seen()]).toEqual([true, true, ""])
    turn()
    await new Promise(setImmediate)
    expect([resumedCount, seen()]).toEqual([1500, "a"])
  })

  it("continues only some of very many connections whose waits end together", async () => {
    const { connect } = makeNode()
    let resumedCount = 0
    for (let index = 0; index < 3000; index++) yieldUntil(connect().budget, Promise.resolve(), () => resumedCount++)
    await new Promise(setImmediate)
    expect([resumedCount > 0, resumedCount < 3000]).toEqual([true, true])
  })

  it("ends a turn by the clock if work was charged too low", () => {
    let nowMs = 0
    const { budget } = makeNode(() => nowMs).connect()
    expect(budget.charge(1024)).toBe(false)
    nowMs = 20
    expect([budget.charge(1024), budget.charge(0)]).toEqual([true, true])
  })
})

describe("the memory budget", () => {
  it("refuses the largest holder, and evicts it for a smaller one", () => {
    const { connect, memory, turn } = makeNode()
    const large = connect("a").budget.memory
    expect([large.take(1_000_000), large.take(1)]).toEqual([true, false])
    const small = connect("a")
    expect([small.budget.memory.take(4000), turn()]).toEqual([true, ""])
    expect([small.budget.memory.take(6000), turn()]).toEqual([true, "evicted a"])
    large.give(1_000_000)
    expect(memory.bytes).toBe(10_000)
    small.onClosed()
    expect(memory.bytes).toBe(0)
  })

  it("does not let many small connections of one tenant shut out another", () => {
    const { connect, turn } = makeNode()
    for (let count = 0; count < 10; count++) connect("a").budget.memory.take(100_000)
    expect([connect("b").budget.memory.take(300_000), turn()]).toEqual([true, "evicted a".repeat(3)])
    expect([connect("a").budget.memory.take(100_000), turn()]).toEqual([false, ""])
  })

  it("obeys a protocol's limit as well", () => {
    const { connect, memory } = makeNode()
    const account = connect().budget.memoryWithin(new AccountPool(() => 50_000))
    expect([account.take(40_000), account.take(40_000), account.freeBytes, memory.bytes]).toEqual([true, false, 10_000, 40_000])
  })

  it("charges each listener's own budget under a common limit, and closes all accounts with their connection", () => {
    const limit = new AccountPool(() => 50_000)
    const [first, second] = [makeNode(), makeNode()]
    const { budget } = first.connect()
    for (const bytes of [1, 10, 100]) budget.memoryWithin(limit).take(bytes)
    second.connect().budget.memoryWithin(limit).take(1000)
    expect([limit.bytes, first.memory.bytes, second.memory.bytes]).toEqual([1111, 111, 1000])
    budget.close()
    expect([limit.bytes, first.memory.bytes, second.memory.bytes]).toEqual([1000, 0, 1000])
  })

  it("holds an answer until it is sent", () => {
    const { connect, memory } = makeNode()
    const connection = connect()
    connection.budget.memory.take(100_000)
    connection.writeShared(Buffer.alloc(100_000))
    connection.budget.giveWhenSent(100_000)
    expect(memory.bytes).toBe(100_000)
    connection.onSent()
    expect(memory.bytes).toBe(0)
  })

  it("does not hold an incomplete request against a client while the broker slows it", () => {
    onTestFinished(() => refill(Number.POSITIVE_INFINITY))
    const connection = makeNode().connect()
    connection.budget.memory.take(100_000)
    connection.writeShared(Buffer.alloc(50_000))
    refill(0)
    connection.home.noteReceived(connection, 1000)
    expect(connection.budget.heldBytes()).toBe(50_000)
    connection.budget.memory.bytes += 2 ** 23
    expect(connection.budget.heldBytes(), "a request may be large").toBe(50_000)
    connection.handler.transactionBytes = () => 100_000
    expect(connection.budget.heldBytes(), "an open transaction still counts").toBe(150_000)
    connection.budget.memory.bytes -= 2 ** 23
    refill(1000)
    expect(connection.budget.heldBytes()).toBe(150_000)
  })

  it("turns large senders away once those that wait leave no spare memory, and never a few of them", () => {
    const none = Number.POSITIVE_INFINITY
    budget.update({ workingBytes: 80 * 2 ** 20, spareBytes: 0 })
    onTestFinished(() => {
      budget.update({ workingBytes: none, spareBytes: none })
      refill(none)
    })
    const { connect, seen } = makeNode()
    const send = (name: string, unreadBytes = 65_536) => {
      const connection = connect(name, unreadBytes)
      connection.home.noteReceived(connection, 20_000)
      return seen()
    }
    refill(0)
    expect(Array.from({ length: 40 }, () => send("early")).join("")).toBe("")
    expect([send("late"), send("finished", 0)]).toEqual(["evicted late", ""])
    budget.update({ spareBytes: 10 * 2 ** 20 })
    expect(send("fitting")).toBe("")
    budget.update({ spareBytes: 0 })
    connect("not read yet", 65_536)
    connect("long request", 20_000)
    connect("blocked", 65_536).pause(1)
    expect(send("finished", 0)).toBe("evicted fittingevicted not read yet")
  })

  it("counts the input of a connection only while it is paused", () => {
    const connection = makeNode().connect("", 500_000)
    connection.budget.memory.take(1000)
    expect(connection.budget.pausedInput()).toBeUndefined()
    connection.pause(1)
    expect(connection.budget.pausedInput()).toEqual({ bytes: 501_000 + 65_536, position: 0 })
  })

  it("slows the clients of a heavy tenant first, and resumes them last", () => {
    const resumed: Array<string> = []
    const intake = new Pace()
    const line = new IntakeLine({ intake, tenants: { isHeavy: (tenant) => tenant === "loud" } })
    const isPaused = (tenant: string) => line.received({ pause: () => {}, resume: () => resumed.push(tenant) }, 1000, tenant)
    intake.renew(3500)
    expect(["loud", "loud", "quiet", "quiet", "loud"].map(isPaused)).toEqual([false, true, false, true, true])
    intake.renew(1000)
    expect(resumed).toEqual(["quiet", "loud"])
    intake.renew(Number.POSITIVE_INFINITY)
    expect(line.size).toBe(0)
  })

  it("makes answers smaller when little resident memory is spare, and refuses no request for that", () => {
    const mebibyte = 2 ** 20
    budget.update({ spareBytes: 14 * mebibyte })
    onTestFinished(() => budget.update({ spareBytes: Number.POSITIVE_INFINITY }))
    const account = new MemoryAccount([new AccountPool(() => 40 * mebibyte, undefined, budget.of.answers)])
    const freeAfter = (mebibytes: number) => account.take(mebibytes * mebibyte) && account.freeBytes / mebibyte
    expect([0, 10, 20, 10].map(freeAfter)).toEqual([14, 4, 0.5, 0])
  })

  it("reports when shared payloads are sent, but not if the connection closes first", () => {
    const { connect } = makeNode()
    const sent: Array<number> = []
    const [reading, closing] = [connect(), connect()]
    for (const connection of [reading, closing]) {
      connection.writeShared(Buffer.alloc(100_000))
      connection.writeShared(Buffer.alloc(100_000))
      connection.budget.afterSent(connection, () => sent.push(connection.id))
      connection.onSent()
    }
    expect(sent).toEqual([])
    reading.onSent()
    closing.onClosed()
    closing.budget.afterSent(closing, () => sent.push(closing.id))
    expect(sent).toEqual([reading.id])
  })

  it("does not report payloads as sent that were written to a wrapper of the connection", () => {
    const connection = makeNode().connect()
    const sent: Array<string> = []
    connection.budget.afterSent({ budget: connection.budget }, () => sent.push("wrapper"))
    connection.budget.afterSent(connection, () => sent.push("connection"))
    expect(sent).toEqual(["connection"])
  })

  it("ends a connection whose unread output has no room", () => {
    const connection = makeNode().connect()
    for (let count = 0; count < 400; count++) connection.write(Buffer.alloc(10_000))
    expect(connection.reasonGiven()).toBe("output-overflow")
  })
})
