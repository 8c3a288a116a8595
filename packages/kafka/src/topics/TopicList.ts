/**
 * The topics that the Kafka clients of one tenant see, by name and by id. It is built when it is first needed, and then follows the changes.
 */
import type { Delta } from "@effectmq/metadata/core/image/Delta"
import { type Image, nameKey } from "@effectmq/metadata/core/image/Image"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"

/** After a larger change, listing all topics again is cheaper than inserting each. */
const followedChangesMax = 64

/** The index of the first topic whose name is not before this one. */
export const positionOf = (sorted: ReadonlyArray<Topic>, name: string): number => {
  let low = 0
  for (let high = sorted.length; low < high;) {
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
  private sorted: Array<Topic> | undefined
  /** The total number of partitions of the topics in `sorted`. */
  private partitions = 0
  /** A caller may hold `sorted`, and takes another array as the sign of a change. */
  private isLent = false

  constructor(private readonly tenant: string) {}

  /** In the order of names. */
  all(image: Image): ReadonlyArray<Topic> {
    this.dropIfOutdated(image)
    this.isLent = true
    if (this.sorted !== undefined) return this.sorted
    this.partitions = 0
    const count = ({ name, partitions }: Topic): boolean => {
      if (isReservedTopic(name)) return false
      this.partitions += partitions
      return true
    }
    // The table is in the order of names.
    this.sorted = image.topicsByName.filter(count, nameKey(this.tenant, ""))
    return this.sorted
  }

  partitionCount(image: Image): number {
    this.all(image)
    return this.partitions
  }

  withId(image: Image, topicId: number): Topic | undefined {
    this.dropIfOutdated(image)
    if (this.topicsById === undefined) {
      this.topicsById = new Map()
      for (const topic of this.all(image)) this.topicsById.set(topic.topicId, topic)
    }
    return this.topicsById.get(topicId)
  }

  follow({ after, before, topics: { added, changed, removed } }: Delta): void {
    if (this.indexed !== before.topicsByName) return
    this.indexed = after.topicsByName
    const isLarge = added.size + changed.size + removed.size > followedChangesMax
    const replace = (old: Topic | undefined, now: Topic | undefined): void => {
      const { name, tenant, topicId } = (old ?? now) as Topic
      if (tenant !== this.tenant || isReservedTopic(name)) return
      if (now === undefined) this.topicsById?.delete(topicId)
      else this.topicsById?.set(topicId, now)
      this.sorted = isLarge ? undefined : this.isLent ? this.sorted?.slice() : this.sorted
      this.isLent = false
      this.partitions += (now?.partitions ?? 0) - (old?.partitions ?? 0)
      this.sorted?.splice(positionOf(this.sorted, name), old === undefined ? 0 : 1, ...(now === undefined ? [] : [now]))
    }
    for (const topic of removed.values()) replace(topic, undefined)
    for (const change of changed.values()) replace(change.before, change.after)
    for (const topic of added.values()) replace(undefined, topic)
  }

  private dropIfOutdated({ topicsByName }: Image): void {
    if (topicsByName === this.indexed) return
    this.indexed = topicsByName
    this.sorted = undefined
    this.topicsById = undefined
  }
}
