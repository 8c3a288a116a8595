/**
 * Stores a value for single partitions in the state of their topics. Many partitions get a new value at once, so all that arrive during one
 * change of the metadata share the next one.
 */
import type { MirroredTopic } from "@effectmq/schemas/metadata/ClusterMirror"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Partition } from "../../../topics/Partition.js"
import type { CopiedTopic, MirrorContext } from "../MirrorContext.js"

type ValuesByTopicId<A> = Map<number, { readonly topic: Topic; readonly byPartition: Map<number, A> }>

export class PartitionChanges<A> {
  private next: { readonly values: ValuesByTopicId<A>; readonly stored: Promise<void> } | undefined
  private last: Promise<unknown> = Promise.resolve()

  /** @param change returns the topic's new state, or undefined to leave it as it is. */
  constructor(
    private readonly context: MirrorContext,
    private readonly change: (current: CopiedTopic, byPartition: ReadonlyMap<number, A>) => MirroredTopic | undefined
  ) {}

  store({ index, topic }: Partition, value: A): Promise<void> {
    const { stored, values } = (this.next ??= this.nextChange())
    const { byPartition = new Map<number, A>() } = values.get(topic.topicId) ?? {}
    values.set(topic.topicId, { topic, byPartition: byPartition.set(index, value) })
    return stored
  }

  private nextChange() {
    const values: ValuesByTopicId<A> = new Map()
    const stored = this.last.then(() => {
      this.next = undefined
      const topics = Array.from(values.values(), ({ topic }) => topic)
      return this.context.changeTopics(topics, (current) =>
        this.change(current, values.get(current.topic.topicId)?.byPartition ?? new Map())
      )
    })
    this.last = stored.catch(() => {})
    return { values, stored }
  }
}
