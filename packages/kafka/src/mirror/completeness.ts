/**
 * Records when each partition last had all of its source's records. The source keeps a tombstone for `delete.retention.ms`, so a copy that
 * was complete within that time cannot have missed one. The time is in the metadata, because the next owner needs it too.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { tombstoneRetentionMsOf } from "@effectmq/storage/topics/TopicShard"
import type { CopiedTopic, MirrorContext } from "./MirrorContext.js"

/** A time is stored again when it has advanced by this share of the retention. */
const storedShare = 0.1
const storedStepMsMin = 1000

export const storedCompleteAtMs = ({ state, topic }: CopiedTopic, index: number): number =>
  state.completeAtMs?.[index] ?? topic.createdAtMs

/** `completeAtMsOf` returns 0 for a partition of which this node knows nothing. */
export const storeCompleteness = (context: MirrorContext, completeAtMsOf: (topic: Topic, index: number) => number) => {
  const advanced = (copied: CopiedTopic) => {
    const { state, topic } = copied
    const stepMs = Math.max(storedStepMsMin, storedShare * tombstoneRetentionMsOf(topic))
    const stored = Array.from({ length: topic.partitions }, (_, index) => storedCompleteAtMs(copied, index))
    if (stored.every((atMs, index) => completeAtMsOf(topic, index) < atMs + stepMs)) return undefined
    return { ...state, completeAtMs: stored.map((atMs, index) => Math.max(atMs, completeAtMsOf(topic, index))) }
  }
  const due = [...context.copiedTopics().values()].filter((copied) => advanced(copied) !== undefined)
  return context.changeTopics(
    due.map(({ topic }) => topic),
    advanced
  )
}
