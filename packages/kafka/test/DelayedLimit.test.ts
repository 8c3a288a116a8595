/**
 * The limit on delayed records applies to new records only.
 */
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as ManagedRuntime from "effect/ManagedRuntime"
import { expect, it, onTestFinished } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { KafkaWorld, produceOf } from "./support/KafkaWorld.js"

const count = 100

const sendDelayed = async (world: KafkaWorld): Promise<number> => {
  const builder = new RecordBatchBuilder()
  const headers = [{ name: "effectmq-delay-ms", value: Buffer.from("1500") }]
  for (let at = 0; at < count; at++) builder.append(Date.now(), undefined, Buffer.from(String(at)), headers)
  const { responses } = await world.connect().call("Produce", 9, produceOf("t", builder.finish()))
  return responses[0].partitionResponses[0].errorCode
}

it("delayed records that are stored above the limit survive a start, and fall due", async () => {
  const lasting = ManagedRuntime.make(Layer.merge(MetadataStore.layerMemory(), MemoryEngine.layer()))
  onTestFinished(() => lasting.dispose())
  const [metadata, controller, engine, stamped] = await lasting.runPromise(Effect.all([Metadata, Controller, ShardEngine, stamp]))
  const topic = { tenant: "default", name: "t", partitions: 1, engine: "disk", cleanup: "delete", durability: "fsync" } as const
  await lasting.runPromise(controller.submit({ _tag: "CreateTopic", ...stamped, ...topic }))
  const start = (bytesMax: number) =>
    KafkaWorld.make({
      kafka: { engine: "disk", delayed: { bytesMax } },
      engines: [Layer.succeed(ShardEngine, { ...engine, name: "disk" })],
      metadata: () => metadata
    })

  const before = await start(1_000_000)
  expect(await sendDelayed(before)).toBe(ErrorCode.none)
  await before.close()

  const after = await start(1)
  onTestFinished(() => after.close())
  expect(await sendDelayed(after)).toBe(ErrorCode.policyViolation)
  const shard = await lasting.runPromise(engine.open({ tenant: "default", topic: "t", partition: 0 }, topic))
  // The emptied batch keeps its offsets, and the records get new ones when they are due.
  await expect.poll(() => shard.committedOffset(), { timeout: 30_000 }).toBe(2 * count)
})
