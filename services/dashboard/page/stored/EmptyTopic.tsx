/**
 * The button that deletes all records of a topic and keeps the topic. It deletes exactly the records that its question has counted.
 */
import type { Consent } from "@effectmq/schemas/admin/Queries"
import { recordCountOf } from "@effectmq/schemas/admin/topicLoss"
import type { TopicPartition } from "@effectmq/schemas/admin/Topics"
import { tenant } from "../address.js"
import { call } from "../api.js"
import { ask, Button } from "../ask.js"
import { count, short } from "../text.js"

interface EmptyTopicProps {
  readonly name: string
  readonly partitions: ReadonlyArray<TopicPartition>
  readonly done: () => void
}

const filledOf = (partitions: ReadonlyArray<TopicPartition>) =>
  partitions.filter(({ endOffset, startOffset }) => endOffset > startOffset)

export const EmptyTopic = ({ done, name, partitions }: EmptyTopicProps) => {
  if (filledOf(partitions).length === 0) return null
  const countAndAsk = async () => {
    // The user may go to another tenant while the partitions are trimmed.
    const inTenant = { tenant: tenant.peek() }
    const counting = call<ReadonlyArray<TopicPartition>>(["topics", name, "partitions"], { query: { count: "records" } })
    const filled = filledOf(await counting.catch(() => partitions))
    const trimAll = async (consent: Consent) => {
      const query = { ...inTenant, ...consent }
      for (const { endOffset, partition } of filled)
        await call(["partitions", name, "trim"], { method: "POST", query, body: { partition, beforeOffset: endOffset } })
    }
    await ask({
      label: "Empty",
      question: `Empty the topic ${short(name)}? This deletes ${recordCountOf(filled).text} in ${count(filled.length, "partition")}, including those that consumers have not read.`,
      details: <p class="quiet">The topic keeps its settings, and the records that arrive from now on.</p>,
      act: trimAll,
      done
    })
  }
  return <Button label="Empty" act={countAndAsk} />
}
