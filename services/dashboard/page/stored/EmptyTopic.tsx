/**
 * The button that deletes all records of a topic and keeps the topic. It deletes exactly the records that its question has counted.
 */
import type { TopicPartition } from "@effectmq/schemas/admin/Topics"
import { call } from "../api.js"
import { Act } from "../ask.js"
import { count, short } from "../text.js"

interface EmptyTopicProps {
  readonly name: string
  readonly partitions: ReadonlyArray<TopicPartition>
  readonly done: () => void
}

export const EmptyTopic = ({ done, name, partitions }: EmptyTopicProps) => {
  const filled = partitions.filter(({ endOffset, startOffset }) => endOffset > startOffset)
  if (filled.length === 0) return null
  const records = filled.reduce((sum, { endOffset, startOffset }) => sum + endOffset - startOffset, 0)
  const trimAll = async () => {
    for (const { endOffset, partition } of filled)
      await call(["partitions", name, "trim"], { method: "POST", body: { partition, beforeOffset: endOffset } })
  }
  return (
    <Act
      label="Empty"
      question={`Empty the topic ${short(name)}? This deletes ${count(records, "record")} in ${count(filled.length, "partition")}, including those that consumers have not read.`}
      details={<p class="quiet">The topic keeps its settings, and the records that arrive from now on.</p>}
      act={trimAll}
      done={done}
    />
  )
}
