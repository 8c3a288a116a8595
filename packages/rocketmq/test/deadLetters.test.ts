import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { ManualShard } from "@effectmq/testing/ManualShard"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { type Cursor, Cursors, moveCursor } from "../src/consumers/Cursors.js"
import { SharedReader } from "../src/consumers/SharedReader.js"

const topic = { tenant: "default", name: "orders", topicId: 7, createdAtMs: 1, partitions: 1 }
const place = { group: "billing", topic: "orders", topicId: 7, partition: 0 }

it("a record that a group gives up again has the same source id after a crash, and another after a reset", async () => {
  const builder = new RecordBatchBuilder()
  builder.append(1, undefined, Buffer.from("x"))
  const batch = builder.finish()
  const sourceIds: Array<string | undefined> = []
  const ports = {
    run: Effect.runFork,
    Read: ({ from }: { from: number }) =>
      Effect.succeed({ batches: from === 0 ? [batch] : [], nextOffset: 1, startOffset: 0, endOffset: 1, sizeBytes: 1 }),
    rules: {
      policyOf: () => ({ isOrdered: false, deliveryCountMax: 5 }),
      filterOf: () => () => true,
      firstOffset: () => 0,
      deadLetter: (_: unknown, __: string, ___: unknown, sourceId?: string) => Effect.sync(() => sourceIds.push(sourceId))
    }
  }
  const giveUp = async (cursors: Cursors) => {
    const reader = new SharedReader(
      topic as never,
      place.group,
      Object.assign(cursors, { save: () => Effect.void }),
      ports as never
    )
    const call = { holder: "c", filter: "", countMax: 1, leaseMs: 60_000, waitMs: 0 }
    const receipts = (await Effect.runPromise(reader.receive(call as never))).map(({ receipt }) => receipt)
    await Effect.runPromise(reader.settle({ outcome: "reject", leaseMs: 0, receipts } as never))
  }
  const shard = new ManualShard()
  const before = Effect.runSync(Cursors.open(shard))
  before.saveLazily(moveCursor(before.findOrAdd(place) as Cursor, 0))
  before.flush()
  shard.commit()
  const after = Effect.runSync(Cursors.open(shard.afterCrash(0)))
  await giveUp(before)
  await giveUp(after)
  moveCursor(after.find(place) as Cursor, 0)
  await giveUp(after)
  expect(sourceIds.map((sourceId) => sourceId && sourceIds.indexOf(sourceId))).toEqual([0, 0, 2])
})
