/**
 * Stores a value for single partitions in the state of their topics. Many partitions get a new value at once, so all that arrive during one
 * change of the metadata share the next one.
 */
import type { MirroredTopic } from "@effectmq/schemas/metadata/ClusterMirror"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Partition } from "../../topics/Partition.js"
import type { CopiedTopic, MirrorContext } from "../MirrorContext.js"

export type ValuesByTopicId<A> = Map<number, { readonly topic: Topic; readonly byPartition: Map<number, A> }>

export class PartitionWrites<A> {
  private next: { readonly values: ValuesByTopicId<A>; readonly stored: Promise<void> } | undefined
  private last: Promise<unknown> = Promise.resolve()

  constructor(private readonly write: (values: ValuesByTopicId<A>) => Promise<void>) {}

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
      return this.write(values)
    })
    this.last = stored.catch(() => {})
    return { values, stored }
  }
}

export class PartitionChanges<A> extends PartitionWrites<A> {
  /** @param change returns the topic's new state, or undefined to leave it as it is. */
  constructor(
    context: MirrorContext,
    change: (current: CopiedTopic, byPartition: ReadonlyMap<number, A>) => MirroredTopic | undefined
  ) {
    super((values) => {
      const topics = Array.from(values.values(), ({ topic }) => topic)
      return context.changeTopics(topics, (current) =>
        change(current, values.get(current.topic.topicId)?.byPartition ?? new Map())
      )
    })
  }
}
