/**
 * The leases that a shard group's next owner continues after a planned move.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { Cursors, stateOf } from "../src/consumers/Cursors.js"
import { SharedReader } from "../src/consumers/SharedReader.js"

const topic = { tenant: "default", name: "orders", topicId: 7, partitions: 1 }
const place = { group: "billing", topic: "orders", topicId: 7, partition: 0 }

const makeOwner = (life: number) => {
  const builder = new RecordBatchBuilder()
  for (let count = 0; count < 4; count++) builder.append(1, undefined, Buffer.from("x"))
  const read = { batches: [builder.finish()], nextOffset: 4, startOffset: 0, endOffset: 4, sizeBytes: 1 }
  const rules = {
    policyOf: () => ({ isOrdered: false, deliveryCountMax: 5 }),
    filterOf: () => () => true,
    firstOffset: () => 0,
    unacknowledgedMax: () => 10_000
  }
  const cursors = Object.assign(Effect.runSync(Cursors.open(new ManualShard())), { save: () => Effect.void })
  const reader = new SharedReader(
    topic as never,
    "billing",
    cursors,
    { budget: noBudget, rules, Read: () => Effect.succeed(read) } as never,
    life
  )
  const receive = (holder: string, countMax: number) =>
    Effect.map(reader.receive({ holder, filter: "", countMax, leaseMs: 60_000, waitMs: 0 } as never), (deliveries) =>
      deliveries.map(({ receipt }) => receipt)
    )
  const accept = (receipts: ReadonlyArray<unknown>) => reader.settle({ receipts, outcome: "accept", leaseMs: 0 } as never)
  return { accept, cursor: cursors.findOrAdd(place) ?? expect.unreachable(), reader, receive }
}

it("the next owner keeps records with their holders, accepts their receipts, and the former owner refuses calls", () =>
  Effect.runPromise(
    Effect.gen(function* () {
      const [former, next] = [makeOwner(1), makeOwner(1)]
      const [first, second] = [yield* former.receive("first", 2), yield* former.receive("second", 1)]
      yield* former.accept(first.slice(0, 1))
      const carried = [...former.reader.leave()]
      expect(yield* Effect.flip(former.accept(second))).toMatchObject({ reason: "elsewhere" })
      expect(yield* Effect.flip(former.receive("first", 1))).toMatchObject({ reason: "elsewhere" })

      next.cursor.state = stateOf(former.cursor)
      for (const leases of carried) next.reader.continueLeases(leases)
      expect(yield* next.receive("third", 9)).toMatchObject([{ offset: 3 }])
      expect(yield* next.accept(first)).toEqual([false, true])
      next.reader.release("second")
      expect(yield* next.receive("third", 9)).toMatchObject([{ offset: 2, deliveryCount: 2 }])
    })
  ))
