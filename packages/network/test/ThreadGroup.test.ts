import { once } from "node:events"
import process from "node:process"
import type { Worker } from "node:worker_threads"
import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { TcpHandles } from "../src/sockets/TcpHandles.js"
import { ThreadGroup } from "../src/threads/ThreadGroup.js"
import { hasThreads } from "./support/Threads.js"

/** The group's clock is made up. No answer of a thread arrives while a test advances it, so the thread then seems to be stuck. */
const makeGroup = (countMax: number) => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] })
  const [failures, log] = [{ value: 0 }, vi.fn()]
  const group = new ThreadGroup({ countMax }, new Budget(), failures, log)
  onTestFinished(async () => {
    await group.stop()
    vi.useRealTimers()
  })
  const started: Promise<Array<Worker>> = once(process, "worker")
  return { failures, group, log, worker: started.then(([worker]) => worker) }
}

describe.runIf(hasThreads)("a group of socket threads", () => {
  it("starts one thread at a time, and gives no connection to one that fails to start", async () => {
    const { failures, group, worker } = makeGroup(4)
    expect([group.choose(), group.choose(), group.size]).toEqual([undefined, undefined, 1])
    await (await worker).terminate()
    expect([group.choose(), group.size, failures.value]).toEqual([undefined, 0, 1])
  })

  it("gives no connection to a thread that has stopped answering, and then ends it", async () => {
    const { failures, group, log, worker } = makeGroup(1)
    group.choose()
    await once(await worker, "message")
    const host = { site: { handles: new TcpHandles() }, isPlain: false, bulkBytesMin: 1, onShortTransfer() {} }
    const socket = group.choose()?.add(host, () => true)
    if (socket === undefined) throw new Error("the thread has taken no connection")
    const onClosed = vi.fn()
    socket.handshake = { onOpened() {}, onRefused() {}, onClosed }

    vi.advanceTimersByTime(3000)
    expect([group.choose(), group.isBehind(), failures.value]).toEqual([undefined, true, 0])

    vi.advanceTimersByTime(20_000)
    expect([group.choose(), group.isBehind(), group.size]).toEqual([undefined, false, 0])
    await once(await worker, "exit")
    expect([onClosed.mock.calls.length, failures.value]).toEqual([1, 1])
    expect(log).toHaveBeenLastCalledWith("error", expect.any(String), { connections: 1, detail: "it has stopped answering" })
  })
})
