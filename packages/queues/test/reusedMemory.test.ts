/**
 * The batches of queues wait in the file engine in memory that is reused. A message that was read from there must never change.
 */
import { Disk } from "@effectmq/storage/disk/Disk"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import * as FileEngine from "@effectmq/storage/FileEngine"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as ManagedRuntime from "effect/ManagedRuntime"
import { expect, it, onTestFinished, vi } from "vitest"
import type { QueueMessage } from "../src/messages/QueueMessage.js"
import { plainSettings } from "../src/QueueSettings.js"
import { ShardLane } from "../src/storage/ShardLane.js"
import { StreamQueue } from "../src/StreamQueue.js"
import { WritePressure } from "../src/scheduling/WritePressure.js"
import { messageOf, plainConsume, plainFormats, QueueWorld, TestConsumer } from "./QueueWorld.js"

const run = (effect: Effect.Effect<void>) => void Effect.runFork(effect)

/** Each returns a function that stores a message and reads it back from the shard. */
const roundTrips = {
  queue: (shard: Shard, { time, turns }: QueueWorld) => {
    const lane = new ShardLane("q", {
      pressure: new WritePressure(),
      flushLater: (writer) => turns.addWriter(writer),
      changed: () => {},
      run,
      after: (delayMs, task) => void time.after(delayMs, task)
    })
    lane.open(shard)
    return (message: QueueMessage, bodies: Array<Buffer>) => {
      const offset = lane.append(message, 0, undefined, undefined, 0)
      lane.read(offset, 1, (found) => bodies.push(...found.map((one) => one.message.body)))
    }
  },
  stream: (shard: Shard, world: QueueWorld) => {
    const declaration = { name: "s", kind: "stream", durable: true, autoDelete: false, settings: plainSettings } as const
    let read: Array<Buffer> = []
    const streamMessageAt: typeof plainFormats.streamMessageAt = ({ value }) => {
      if (value) read.push(value)
      return messageOf(0)
    }
    const stream = new StreamQueue({ ...plainFormats, streamMessageAt }, declaration, shard, world.turns, run, Effect.void)
    stream.consume(new TestConsumer(), { ...plainConsume, prefetch: 100 })
    return (message: QueueMessage, bodies: Array<Buffer>) => {
      read = bodies
      stream.publish(message, undefined, 0)
    }
  }
}

it.each([
  ["queue", 3000],
  ["queue", 200_000],
  ["stream", 3000]
] as const)(
  "a %s reuses the memory of messages of %d bytes, and its readers keep what they have read",
  async (kind, bodySize) => {
    const runtime = ManagedRuntime.make(
      FileEngine.layerDisk({ directory: "/data", walFileBytes: 1024 * 1024 }).pipe(
        Layer.provide(Layer.succeed(Disk, new SimulatedDisk(() => 0.5)))
      )
    )
    onTestFinished(() => runtime.dispose())
    const engine = await runtime.runPromise(ShardEngine)
    const shard = await runtime.runPromise(
      engine.open({ tenant: "t", topic: "q", partition: 0 }, { durability: "os", cleanup: "delete" })
    )
    const append = vi.spyOn(shard, "append")
    const world = new QueueWorld()
    const roundTrip = roundTrips[kind](shard, world)
    const bodies: Array<Buffer> = []
    for (let id = 0; id < 6; id++) {
      const message = messageOf(id, { bodySize })
      message.body.fill(id)
      roundTrip(message, bodies)
      await vi.waitUntil(
        () => {
          world.time.endTick()
          return bodies.length > id
        },
        { interval: 1, timeout: 10_000 }
      )
      // The checkpoint gives the batch's memory back.
      await runtime.runPromise(engine.clean)
    }
    expect(new Set(append.mock.calls.map(([batch]) => batch.buffer)).size).toBeLessThan(3)
    expect(bodies.map((body, id) => body.equals(Buffer.alloc(bodySize, id)))).toEqual(Array(6).fill(true))
  }
)
