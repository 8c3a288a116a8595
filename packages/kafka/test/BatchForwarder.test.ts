import { expect, it } from "@effect/vitest"
import { ShardGroups } from "@effectmq/cluster/ShardGroups"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { RemoteShard } from "@effectmq/topics/RemoteShard"
import { allLocal, TopicPartitions } from "@effectmq/topics/TopicPartitions"
import * as Effect from "effect/Effect"
import { makeBatchForwarder } from "../src/internal/BatchForwarder.js"

it.scopedLive("a batch with acks=0 gets the longer wait for its leader until the shard group goes offline", () =>
  Effect.gen(function* () {
    let isOffline = false
    let waitsLonger: (() => boolean) | undefined
    const calls = { append: () => Effect.succeed([0]), read: () => Effect.never, offsetForTimestamp: () => Effect.never }
    const forwarder = yield* makeBatchForwarder.pipe(
      Effect.provideService(ShardGroups, { register: () => Effect.never, start: Effect.void, progress: () => [] }),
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
