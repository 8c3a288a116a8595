/**
 * What a shorter default retention would delete at once from the topics that follow it.
 */
import { isFinalized } from "@effectmq/metadata/core/cluster/compatibility"
import { retentionChanges } from "@effectmq/metadata/core/image/retentionChanges"
import { Metadata } from "@effectmq/metadata/Metadata"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { formatDuration } from "@effectmq/schemas/config/Units"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import * as TopicShards from "./TopicShards.js"

/** If the topics cannot be searched in this time, they count as having old records. */
const searchMsMax = 5000

const hasRecordsBefore = (topic: Topic, timeMs: number) =>
  Effect.gen(function* () {
    for (const { endOffset, partition, startOffset } of yield* TopicShards.partitions(topic))
      if (endOffset > startOffset && (yield* TopicShards.offsetAt(topic, partition, timeMs)) > startOffset) return true
    return false
  })

export const lossByDefaultRetention = (defaultMs: number | undefined) =>
  Effect.gen(function* () {
    if (defaultMs === undefined) return undefined
    const image = (yield* Metadata).image()
    const shortened = retentionChanges(
      defaultMs,
      isFinalized(image)
    )(image).filter(
      ({ retentionMs = Number.POSITIVE_INFINITY, topic }) =>
        topic.cleanup !== "compact" && retentionMs < (topic.retentionMs ?? Number.POSITIVE_INFINITY)
    )
    const sentence = `This deletes the records that are older than ${formatDuration(defaultMs)} from the topics without a retention of their own`
    const search = Effect.gen(function* () {
      for (const { retentionMs = 0, topic } of shortened)
        if (yield* hasRecordsBefore(topic, agreedNowMs() - retentionMs)) return `${sentence}, such as ${topic.name}.`
      return undefined
    })
    return yield* search.pipe(
      Effect.interruptible,
      Effect.timeout(searchMsMax),
      Effect.orElseSucceed(() => `${sentence}.`)
    )
  })
