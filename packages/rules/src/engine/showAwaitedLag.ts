/**
 * Counts the unread offsets of the partitions that a job may not read until their mirror has ended.
 */
import type { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import { TopicHandle } from "@effectmq/metadata/views/TopicHandle"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { openPartitionIn } from "@effectmq/storage/topics/TopicShard"
import * as Effect from "effect/Effect"
import { type Outage, outageOf } from "../Connector.js"
import type { Job } from "../jobs/Job.js"
import type { Share } from "./shareOf.js"

/** Runs until it is interrupted. The lag is unknown until all partitions are open. */
export const showAwaitedLag = (
  job: Job,
  partitions: Share["partitions"],
  openPositions: Effect.Effect<StreamPositions, Outage>
) =>
  Effect.suspend(() => {
    const { run, startOffsets } = job.settings
    let lags: ReadonlyArray<() => number> | undefined
    const lag = () => lags?.reduce((sum, one) => sum + one(), 0) ?? Number.NaN
    const open = (working: () => void) =>
      Effect.gen(function* () {
        const [engines, positions] = [yield* ShardEngines, yield* openPositions]
        const opened: Array<() => number> = []
        for (const [given, partition] of partitions) {
          const topic = new TopicHandle(job.host.metadata, given).latest
          const shard = yield* openPartitionIn(yield* engines.engine(topic.engine), topic, partition)
          const offset = positions.get(topic.topicId, partition, run) ?? startOffsets[topic.topicId]?.[partition] ?? 0
          opened.push(() => Math.max(0, shard.committedOffset() - Math.max(offset, shard.startOffset())))
        }
        lags = opened
        working()
        return yield* Effect.never
      }).pipe(Effect.scoped, Effect.mapError(outageOf))
    return Effect.acquireUseRelease(
      Effect.sync(() => job.tally.lags.add(lag)),
      () => job.retried(open),
      () => Effect.sync(() => job.tally.lags.delete(lag))
    )
  })
