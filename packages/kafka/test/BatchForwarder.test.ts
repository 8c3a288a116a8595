import { expect, it } from "@effect/vitest"
import { ShardGroups } from "@effectmq/cluster/ShardGroups"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { AppendCallback } from "@effectmq/storage/Shard"
import { RemoteShard } from "@effectmq/topics/RemoteShard"
import { allLocal, TopicPartitions } from "@effectmq/topics/TopicPartitions"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import { BatchForwarder, makeBatchForwarder } from "../src/produce/BatchForwarder.js"

it.live("a batch with acks=0 gets the longer wait for its leader until the shard group goes offline", () =>
  Effect.gen(function* () {
    let isOffline = false
    let waitsLonger: (() => boolean) | undefined
    const calls = { append: () => Effect.succeed([0]), read: () => Effect.never, offsetForTimestamp: () => Effect.never }
    const forwarder = yield* makeBatchForwarder.pipe(
      Effect.provideService(ShardGroups, {
        register: () => Effect.never,
        start: Effect.void,
        progress: () => [],
        beforeStop: () => {},
        replicaOf: () => undefined,
        pauseCommits: () => Effect.succeed([])
      }),
      Effect.provideService(TopicPartitions, {
        ...allLocal,
        isOffline: () => isOffline,
        appender: (_topic, partition, _needsOutcome, isUnawaited) => {
          waitsLonger = isUnawaited
          return new RemoteShard({ tenant: "default", topic: "t", partition }, calls, Effect.runFork)
        }
      })
    )
    const builder = new RecordBatchBuilder()
    builder.append(1, "key", Buffer.from("value"))
    forwarder?.forward({ topicId: 1 } as Topic, 0, Buffer.from(builder.finish()), () => {})

    expect(waitsLonger?.()).toBe(true)
    isOffline = true
    expect(waitsLonger?.()).toBe(false)
  })
)

it.effect("a node has finished forwarding when the batches that it had are stored, even if later ones are not", () =>
  Effect.gen(function* () {
    const pending: Array<AppendCallback> = []
    const forwarder = new BatchForwarder(
      () => ({ append: (_batch, done) => pending.push(done) }),
      () => true
    )
    const forward = () => {
      const builder = new RecordBatchBuilder()
      builder.append(1, "key", Buffer.from("value"))
      forwarder.forward({ topicId: 1 } as Topic, 0, Buffer.from(builder.finish()), () => {})
    }
    forward()
    yield* forwarder.finish([{ topicId: 1, index: 1 }])
    const finishing = yield* Effect.forkChild(forwarder.finish([{ topicId: 1, index: 0 }]), { startImmediately: true })
    yield* TestClock.adjust("1 second")
    expect(finishing.pollUnsafe()).toBeUndefined()
    forward()
    pending[0]?.(undefined, 0)
    yield* TestClock.adjust("1 second")
    yield* Fiber.await(finishing)
    expect(forwarder.pendingCount).toBe(1)
  })
)
