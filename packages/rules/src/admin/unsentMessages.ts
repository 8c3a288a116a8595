/**
 * The messages that wait in a connector's own topic. The connector trims what it has sent, so any node can tell them from the topic's offsets.
 */
import * as TopicShards from "@effectmq/admin/topics/TopicShards"
import type { TopicPartition } from "@effectmq/schemas/admin/Topics"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import type { Tally } from "../jobs/core/Tally.js"

const pollMs = 100
/** Outlasts the pause between two trims. */
const pollsMax = 20

const storedIn = (partitions: ReadonlyArray<TopicPartition>): number =>
  partitions.reduce((sum, { endOffset, startOffset }) => sum + endOffset - startOffset, 0)

/** The lag is exact if this node reads all partitions. Otherwise the count may include sent messages that are kept for a mirror. */
const countNow = (topic: Topic, tally: Tally) =>
  Effect.suspend(() =>
    tally.lags.size === topic.partitions && !Number.isNaN(tally.lag)
      ? Effect.succeed(tally.lag)
      : Effect.map(TopicShards.partitions(topic), storedIn)
  )

/** Gives the connector a moment to finish. The result is undefined if a partition is offline. */
export const unsentMessages = (topic: Topic, tally: Tally) =>
  Effect.gen(function* () {
    for (let polls = 1; ; polls++) {
      const count = yield* countNow(topic, tally)
      if (count === 0 || polls === pollsMax) return count
      yield* Effect.sleep(pollMs)
    }
  }).pipe(Effect.orElseSucceed(() => undefined))

/** Grows with each message that the topic gets. It is undefined if a partition is offline. */
export const endOf = (topic: Topic) =>
  Effect.match(TopicShards.partitions(topic), {
    onSuccess: (partitions) => partitions.reduce((sum, { endOffset }) => sum + endOffset, 0),
    onFailure: () => undefined
  })
