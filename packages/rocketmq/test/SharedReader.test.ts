/** What gRPC consumers can make a process with a small memory budget hold. */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { Budget, unmeasured } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { afterEach, expect, it, onTestFinished, vi } from "vitest"
import { Cursors } from "../src/consumers/Cursors.js"
import { leaseBytes, outstandingMin, SharedReader } from "../src/consumers/SharedReader.js"

const budget = new Budget()

afterEach(() => {
  budget.update(unmeasured)
  budget.intake.renew(Number.POSITIVE_INFINITY)
})

/** Every partition has the same records. */
const groupsOf = (count: number, recordBytes: number, partitions = 1, firstOffset = 0) => {
  const builder = new RecordBatchBuilder()
  for (let at = 0; at < count; at++) builder.append(1, undefined, Buffer.alloc(recordBytes))
  const read = { batches: [builder.finish()], nextOffset: count, startOffset: 0, endOffset: count, sizeBytes: 1 }
  const warnings = new Set<boolean>()
  const rules = {
    policyOf: () => ({ isOrdered: false, deliveryCountMax: 5 }),
    filterOf: () => () => true,
    firstOffset: () => firstOffset,
    unacknowledgedMax: () => 10_000,
    onTooManyUnacknowledged: (_: string, lacksMemory: boolean) => warnings.add(lacksMemory)
  }
  const cursors = Effect.runSync(Cursors.open(new ManualShard()))
  onTestFinished(() => cursors.close())
  const save = cursors.save.bind(cursors)
  cursors.save = (changed) => Effect.asVoid(Effect.sync(() => Effect.runFork(save(changed))))
  const topic = { tenant: "default", name: "orders", topicId: 7, partitions }
  return (group: string) => {
    const reader = new SharedReader(topic as never, group, cursors, {
      budget,
      rules,
      run() {},
      Read: () => Effect.succeed(read)
    } as never)
    const call = { holder: "c", filter: "", countMax: 1024, leaseMs: 60_000, waitMs: 0 }
    const receive = async () => (await Effect.runPromise(reader.receive(call as never))).map(({ receipt }) => receipt)
    const receiveAll = async (): ReturnType<typeof receive> => {
      const receipts = await receive()
      return receipts.length === 0 ? [] : [...receipts, ...(await receiveAll())]
    }
    const accept = (receipts: unknown) => Effect.runPromise(reader.settle({ receipts, outcome: "accept" } as never))
    return { accept, call, cursors, reader, receive, receiveAll, warnings }
  }
}

it("gives shorter answers on a small node", async () => {
  const group = groupsOf(30, 100_000)
  expect(await group("large").receive()).toHaveLength(21)
  budget.update({ workingBytes: 80 * 1024 * 1024 })
  expect(await group("small").receive()).toHaveLength(2)
})

it("receivers that wait for the records of a member that leaves get them only after that call has returned", async () => {
  const { call, reader, receiveAll } = groupsOf(3, 1)("group")
  await receiveAll()
  const waiting = ["a", "b", "d"].map((holder) =>
    Effect.runFork(reader.receive({ ...call, holder, countMax: 1, waitMs: 60_000 } as never))
  )
  await vi.waitUntil(() => reader["sleepers"].size === 3)
  reader.release("c")
  expect(waiting.map((fiber) => fiber.pollUnsafe())).toEqual([undefined, undefined, undefined])
  expect((await Effect.runPromise(Fiber.joinAll(waiting))).flat()).toHaveLength(3)
})

it("answers with what it has instead of waiting for another paced read", async () => {
  const group = groupsOf(3, 1, 2)
  expect(await group("free").receive()).toHaveLength(6)
  budget.intake.lower(1000)
  expect(await group("paced").receive()).toHaveLength(3)
})

it("limits the unsettled records of all tenants together, but leaves each group a few", async () => {
  budget.update({ limitBytes: 2 ** 28, workingBytes: 16 * 200 * leaseBytes })
  const [first, second] = ["first", "second"].map((group) => groupsOf(500, 1)(group))
  const receipts = await first.receiveAll()
  expect([receipts.length, (await second.receiveAll()).length]).toEqual([200, outstandingMin])
  await first.accept(receipts)
  expect(await second.receiveAll()).toHaveLength(200 - outstandingMin)
  expect([...second.warnings]).toEqual([true])
  second.cursors.close()
  expect(await first.receiveAll()).toHaveLength(200)
})

it("reads an added partition from its start, although a new group begins at the end", async () => {
  const { reader, receiveAll } = groupsOf(2, 10, 2, 2)("group")
  expect(await receiveAll()).toEqual([])
  reader.topic = { ...reader.topic, partitions: 3 }
  expect(await receiveAll()).toMatchObject([0, 1].map((offset) => ({ partition: 2, offset })))
})
