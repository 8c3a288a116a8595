import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { expect, it, onTestFinished } from "vitest"
import { InboundWindow, windowMessagesMax } from "../src/connectors/mqtt/InboundWindow.js"

const budget = new Budget()

/** A broker with an endless backlog. */
const receiving = (sizeBytes: number) => {
  const stores: Array<{ resolve(): void; reject(error: unknown): void }> = []
  const [acknowledged, failures]: [Array<number>, Array<unknown>] = [[], []]
  const window = new InboundWindow((error) => failures.push(error), budget.of.bridgeWindow)
  const readNext = () => {
    const number = stores.length
    const stored = new Promise<void>((resolve, reject) => stores.push({ resolve, reject }))
    window.add(
      sizeBytes,
      stored,
      () => acknowledged.push(number),
      () => queueMicrotask(readNext)
    )
  }
  readNext()
  const turn = () => new Promise(setImmediate)
  /** Returns how many messages then wait for the next sync. */
  const sync = async () => {
    for (const { resolve } of stores.slice(acknowledged.length).reverse()) resolve()
    await turn()
    return stores.length - acknowledged.length
  }
  return { acknowledged, failures, stores, sync, turn }
}

it.each([
  { sizeBytes: 10, expected: [2, 4, 8, 16, 32, 64, 128, 256, 512, windowMessagesMax, windowMessagesMax] },
  { sizeBytes: 5 << 20, expected: [2, 4, 4] }
])(
  "stores more messages of $sizeBytes bytes with each sync, up to a limit, and acknowledges in order",
  async ({ expected, sizeBytes }) => {
    const { acknowledged, sync } = receiving(sizeBytes)
    for (const count of expected) expect(await sync()).toBe(count)
    expect(acknowledged).toEqual([...acknowledged.keys()])
  }
)

it("acknowledges nothing from a message on that was not stored", async () => {
  const { acknowledged, failures, stores, sync, turn } = receiving(10)
  await sync()
  await sync()
  stores[3].resolve()
  stores[4].reject("full")
  stores[5].resolve()
  await turn()
  expect([acknowledged, failures[0]]).toEqual([[0, 1, 2, 3], "full"])
})

it("stores large messages one at a time on a small node", async () => {
  budget.update({ workingBytes: 80 << 20 })
  onTestFinished(() => budget.update({ workingBytes: Number.POSITIVE_INFINITY }))
  const { sync } = receiving(5 << 20)
  expect([await sync(), await sync()]).toEqual([1, 1])
})
