import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { type Cursor, Cursors, moveCursor } from "../src/consumers/Cursors.js"
import { SharedReader } from "../src/consumers/SharedReader.js"
import { sendBack } from "../src/remoting/sendBack.js"
import { Request, success } from "../src/remoting/Request.js"

const topic = { tenant: "default", name: "orders", topicId: 7, createdAtMs: 1, partitions: 1 }
const place = { group: "billing", topic: "orders", topicId: 7, partition: 0 }

it("a record that a group gives up again has the same source id after a crash, and another after a reset", async () => {
  const builder = new RecordBatchBuilder()
  builder.append(1, undefined, Buffer.from("x"))
  const batch = builder.finish()
  const sourceIds: Array<string | undefined> = []
  const ports = {
    budget: noBudget,
    run: Effect.runFork,
    Read: ({ from }: { from: number }) =>
      Effect.succeed({ batches: from === 0 ? [batch] : [], nextOffset: 1, startOffset: 0, endOffset: 1, sizeBytes: 1 }),
    rules: {
      policyOf: () => ({ isOrdered: false, deliveryCountMax: 5 }),
      filterOf: () => () => true,
      firstOffset: () => 0,
      unacknowledgedMax: () => 10_000,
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

it.each([
  ["answers", Effect.succeed({ cursors: [{ ...place, pass: 1 }] }), "string"],
  ["is down", Effect.fail("unavailable"), "undefined"],
  ["is silent", Effect.never, "undefined"]
])("a send-back stores its dead letter if the group's coordinator %s", async (_, described, idType) => {
  const builder = new RecordBatchBuilder()
  builder.append(1, undefined, Buffer.from("x"))
  const idTypes: Array<string> = []
  const broker = {
    topics: { readable: () => topic, checkRetry: () => {} },
    consumers: { Read: () => Effect.succeed({ batches: [builder.finish()] }), Describe: () => described },
    rules: { deadLetter: (...given: Array<unknown>) => Effect.sync(() => idTypes.push(typeof given[3])) }
  }
  const sender = { current: () => ({ tenant: "default", group: (name: string) => name }) }
  const fields = { group: "billing", originTopic: "orders", offset: "0", delayLevel: "-1" }
  const request = new Request(broker as never, {} as never, sender as never, { fields } as never)
  expect([await Effect.runPromise(sendBack(request) as Effect.Effect<unknown>), idTypes]).toEqual([success, [idType]])
})
