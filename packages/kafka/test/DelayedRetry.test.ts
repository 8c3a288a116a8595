/**
 * An idempotent producer sends a batch with a delayed record again, after that record has fallen due.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { KafkaWorld, produceOf, type TestClient } from "./support/KafkaWorld.js"

let world: KafkaWorld
let client: TestClient

beforeEach(async () => {
  world = await KafkaWorld.make()
  client = world.connect()
  await world.createTopic("t")
})
afterEach(() => world.close())

const send = async (baseSequence: number, value: string): Promise<number> => {
  const builder = new RecordBatchBuilder()
  builder.append(Date.now(), undefined, Buffer.from(value), [{ name: "effectmq-delay-ms", value: Buffer.from("1") }])
  const batch = builder.finish({ producerId: 1, producerEpoch: 0, baseSequence })
  return (await client.call("Produce", 9, produceOf("t", batch))).responses[0].partitionResponses[0].errorCode
}

/** The values in the partition, once it has this one. */
const valuesUpTo = (last: string) =>
  vi.waitFor(async () => {
    const values: Array<string> = []
    const { batches } = await world.run((await world.shard("t")).read(0, { bytesMax: 1_000_000 }))
    for (const batch of batches) forEachRecord(batch, ({ value }) => void values.push(String(value)))
    expect(values).toContain(last)
    return values
  }, 30_000)

it("neither a retry nor a batch that is out of sequence stores its delayed records", async () => {
  await send(0, "first")
  await valuesUpTo("first")
  expect([await send(0, "first"), await send(5, "skipped"), await send(1, "last")]).toEqual([
    ErrorCode.none,
    ErrorCode.outOfOrderSequenceNumber,
    ErrorCode.none
  ])
  expect(await valuesUpTo("last")).toEqual(["first", "last"])
})

it("a retry after a failed append does not store them again", async () => {
  vi.spyOn((await world.shard("t")) as Required<Shard>, "appendStored").mockImplementationOnce((_, done) => {
    queueMicrotask(() => done(new StorageError({ reason: "full", message: "refused" }), -1))
    return -1
  })
  expect(await send(0, "first")).toBe(ErrorCode.kafkaStorageError)
  await valuesUpTo("first")
  expect([await send(0, "first"), await send(1, "last")]).toEqual([ErrorCode.none, ErrorCode.none])
  expect(await valuesUpTo("last")).toEqual(["first", "last"])
})

it("a delayed record that may have been stored is not reported as not stored", async () => {
  await send(0, "first")
  await valuesUpTo("first")
  const id = { tenant: "default", topic: "__effectmq_delayed", partition: 0 }
  const held = await world.run(
    Effect.flatMap(ShardEngines, (engines) => engines.engine("memory")).pipe(
      Effect.flatMap((engine) => engine.open(id, { durability: "fsync", cleanup: "compact" }))
    )
  )
  const unknown = new StorageError({ reason: "not-owner", message: "moved", isOutcomeUnknown: true })
  vi.spyOn(held, "append").mockImplementation((_, done) => {
    queueMicrotask(() => done(unknown, -1))
    return -1
  })
  expect(await send(1, "second")).toBe(ErrorCode.requestTimedOut)
})
