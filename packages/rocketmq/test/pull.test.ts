import { setImmediate as nextTurn } from "node:timers/promises"
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import { Budget, unmeasured } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { pull, shortReadsPerTurn } from "../src/remoting/consume.js"

const budget = new Budget()

type Run = (read: () => Effect.Effect<unknown>, done: (result: unknown) => void) => void

/** A broker whose queue has one batch. `onRead` is called for each read of it. */
const brokerWith = (batchBytes: number, run: Run, onRead = (_bytesMax: number) => {}) => {
  const Read = ({ bytesMax }: { readonly bytesMax: number }) => {
    if (bytesMax > 0) onRead(bytesMax)
    return Effect.succeed({ endOffset: 1, batches: bytesMax === 0 ? [] : [Buffer.alloc(batchBytes)] })
  }
  onTestFinished(() => {
    budget.update(unmeasured)
    budget.intake.renew(Number.POSITIVE_INFINITY)
  })
  return {
    topics: { readable: () => ({ partitions: 1 }) },
    consumers: { Read, epochOf: String },
    budget,
    runs: { take() {}, hasRoom: true },
    run,
    attempt() {}
  }
}

const pullFrom = (broker: object, messageBytes: number) =>
  new Promise((resolve) => {
    const request = {
      broker,
      client: { group: String, connection: { saturated: false } },
      session: { subscriptions: new WeakMap(), messageBytes, turns: new FairQueue({ runningMax: Number.POSITIVE_INFINITY }) },
      text: String,
      optional: () => undefined,
      integer: () => 0
    }
    pull(request as never, true, resolve)
  })

it.each([
  { batchBytes: 500_000, chargedBytes: 500_000 },
  { batchBytes: 10, chargedBytes: 100 }
])(
  "a paced pull of 100 bytes that reads $batchBytes takes $chargedBytes from the intake",
  async ({ batchBytes, chargedBytes }) => {
    budget.intake.lower(1000)
    await pullFrom(
      brokerWith(batchBytes, (read, done) => done(Effect.runSync(read()))),
      100
    )
    expect(budget.intake.freeBytes).toBe(1000 - chargedBytes)
  }
)

it.each([
  { messageBytes: 500_000, perTurn: 1 },
  { messageBytes: 100, perTurn: 2 * shortReadsPerTurn }
])("lets $perTurn pulls of $messageBytes bytes read in each turn when a shortage ends", async ({ messageBytes, perTurn }) => {
  budget.update({ workingBytes: 80 * 2 ** 20 })
  budget.intake.lower(0)
  const waits = vi.spyOn(budget.intake, "whenFree").mockClear()
  const countsByTurn = [0]
  const readSizes = new Set<number>()
  const broker = brokerWith(
    10,
    (read, done) => void Effect.runPromise(read()).then(done),
    (bytesMax) => {
      countsByTurn[countsByTurn.length - 1]++
      readSizes.add(bytesMax)
    }
  )
  let isAnswered = false
  void Promise.all(Array.from({ length: 100 }, () => pullFrom(broker, messageBytes))).then(() => (isAnswered = true))
  await expect.poll(() => waits.mock.calls.length).toBe(100)
  budget.intake.renew(Number.POSITIVE_INFINITY)
  while (!isAnswered) countsByTurn.push(await nextTurn(0))
  expect(countsByTurn.reduce((sum, count) => sum + count)).toBe(100)
  expect(Math.max(...countsByTurn)).toBeLessThanOrEqual(perTurn)
  expect(Math.max(...readSizes)).toBeLessThanOrEqual(messageBytes)
})

it.each([
  { batchBytes: 500_000, readsPerRefill: 3 },
  { batchBytes: 15_000, readsPerRefill: 80 }
])("a refill lets $readsPerRefill pulls read $batchBytes bytes, before any sender", async ({ batchBytes, readsPerRefill }) => {
  budget.update({ workingBytes: 80 * 2 ** 20 })
  budget.intake.lower(0)
  const waits = vi.spyOn(budget.intake, "whenFree").mockClear()
  let readCount = 0
  const broker = brokerWith(
    batchBytes,
    (read, done) => void Effect.runPromise(read()).then(done),
    () => readCount++
  )
  const answers = Promise.all(Array.from({ length: 100 }, () => pullFrom(broker, 100)))
  await expect.poll(() => waits.mock.calls.length).toBe(100)
  const refill = (bytes: number) => {
    budget.intake.renew(bytes)
  }
  refill(1_200_000)
  // Senders take what is left of a refill before the event loop turns.
  await nextTurn()
  budget.intake.lower(0)
  await expect.poll(() => waits.mock.calls.length).toBe(200 - readsPerRefill)
  expect(readCount).toBe(readsPerRefill)
  refill(Number.POSITIVE_INFINITY)
  await answers
  expect(readCount).toBe(100)
})
