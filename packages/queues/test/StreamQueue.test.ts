/**
 * A stream whose records or disk are not as they should be.
 */
import * as References from "effect/References"
import { batchLayout } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { StorageError } from "@effectmq/storage/StorageError"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import type { StreamStart } from "../src/Queue.js"
import { plainSettings } from "../src/QueueSettings.js"
import { StreamQueue } from "../src/StreamQueue.js"
import { messageOf, plainConsume, plainFormats, QueueWorld, TestConsumer } from "./QueueWorld.js"

const batchOf = (id: number) => {
  const builder = new RecordBatchBuilder()
  const { bodyEnd, bodyStart, bytes } = messageOf(id)
  builder.append(0, "", bytes.subarray(bodyStart, bodyEnd))
  return builder.finish()
}

/** What a consumer gets within three seconds. */
const read = (batches: ReadonlyArray<Uint8Array>, start: StreamStart = { at: "first" }, shard = new ManualShard()) => {
  const { time, turns } = new QueueWorld()
  for (const batch of batches) shard.append(batch, () => {})
  shard.commit()
  const declaration = { name: "s", kind: "stream", durable: true, autoDelete: false, settings: plainSettings } as const
  const run = (effect: Effect.Effect<void>) => Effect.runSync(Effect.provideService(effect, References.MinimumLogLevel, "None"))
  const consumer = new TestConsumer()
  new StreamQueue(plainFormats, declaration, shard, turns, run, Effect.void).consume(consumer, { ...plainConsume, start })
  for (let second = 0; second < 3; second++) {
    time.advance(1000)
    time.endTick()
  }
  return consumer.ids
}

it("does not repeat what came before a batch that cannot be read", () => {
  const broken = batchOf(1)
  const gzip = 1
  broken[batchLayout.attributes + 1] = gzip
  const batches = [batchOf(0), broken]
  const shard = Object.assign(new ManualShard(), {
    read: (from: number) => Effect.succeed({ batches: batches.slice(from), nextOffset: 2 })
  })
  expect(read(batches, { at: "first" }, shard)).toEqual([0])
})

it("looks for a time again when the disk has failed, and does not begin at the start", () => {
  const answers = [Effect.fail(new StorageError({ reason: "io", message: "once" })), Effect.succeed(1)]
  const shard = Object.assign(new ManualShard(), { offsetForTimestamp: () => answers.shift() })
  expect(read([batchOf(0), batchOf(1)], { at: "time", timeMs: 1 }, shard)).toEqual([1])
})

it("a consumer that begins after uncommitted messages gets those that take their offsets", () => {
  const world = new QueueWorld()
  const shard = new ManualShard()
  const declaration = { name: "s", kind: "stream", durable: true, autoDelete: false, settings: plainSettings } as const
  const stream = new StreamQueue(plainFormats, declaration, shard, world.turns, Effect.runSync, Effect.void)
  const consumer = new TestConsumer()
  stream.publish(messageOf(1), world, 1)
  world.time.endTick()
  // A consumer in another shard group resumes at this position after a failover.
  const { position } = stream.consume(consumer, plainConsume)
  shard.fail()
  stream.publish(messageOf(2), world, 2)
  world.time.endTick()
  shard.commit()
  for (let tick = 0; tick < 3; tick++) world.time.endTick()
  expect([position, world.accepted, consumer.ids]).toEqual([0, [2], [2]])
})
