/**
 * The topics that the Kafka clients of one tenant see, by name and by id. It is built when it is first needed, and then follows small changes.
 */
import type { Delta } from "@effectmq/metadata/core/Delta"
import { type Image, nameKey } from "@effectmq/metadata/core/Image"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"

/** After a larger change, listing all topics again is cheaper. */
const followedChangesMax = 64

/** The index of the first topic whose name is not before this one. */
export const positionOf = (sorted: ReadonlyArray<Topic>, name: string): number => {
  let low = 0
  for (let high = sorted.length; low < high; ) {
    const middle = (low + high) >>> 1
    if (sorted[middle].name < name) low = middle + 1
    else high = middle
  }
  return low
}

export class TopicList {
  private indexed: Image["topicsByName"] | undefined
  /** Only clients that name topics by id need it. */
  private topicsById: Map<number, Topic> | undefined
  private sorted: Array<Topic> = []
  /** A caller may hold `sorted`, and takes another array as the sign of a change. */
  private isLent = false

  constructor(private readonly tenant: string) {}

  /** In the order of names. */
  all(image: Image): ReadonlyArray<Topic> {
    this.index(image)
    this.isLent = true
    return this.sorted
  }

  withId(image: Image, topicId: number): Topic | undefined {
    this.index(image)
    if (this.topicsById === undefined) {
      this.topicsById = new Map()
      for (const topic of this.sorted) this.topicsById.set(topic.topicId, topic)
    }
    return this.topicsById.get(topicId)
  }

  follow({ after, before, topics: { added, changed, removed } }: Delta): void {
    if (this.indexed !== before.topicsByName || added.size + changed.size + removed.size > followedChangesMax) return
    this.indexed = after.topicsByName
    for (const topic of removed.values()) this.replace(topic, undefined)
    for (const change of changed.values()) this.replace(change.before, change.after)
    for (const topic of added.values()) this.replace(undefined, topic)
  }

  private replace(before: Topic | undefined, after: Topic | undefined): void {
    const topic = (before ?? after) as Topic
    if (!this.isListed(topic)) return
    if (this.isLent) this.sorted = [...this.sorted]
    this.isLent = false
    this.sorted.splice(positionOf(this.sorted, topic.name), before === undefined ? 0 : 1, ...(after === undefined ? [] : [after]))
    if (after === undefined) this.topicsById?.delete(topic.topicId)
    else this.topicsById?.set(topic.topicId, after)
  }

  private isListed({ name, tenant }: Topic): boolean {
    return tenant === this.tenant && !isReservedTopic(name)
  }

  private index({ topicsByName }: Image): void {
    if (topicsByName === this.indexed) return
    this.indexed = topicsByName
    // The table is in the order of names.
    this.sorted = [...topicsByName.valuesWithPrefix(nameKey(this.tenant, ""))].filter((topic) => this.isListed(topic))
    this.topicsById = undefined
  }
}
