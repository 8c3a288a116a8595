/**
 * The partitions that an assignor has given to one member so far.
 */
import { type GroupTopic, type PartitionKey, sortedKeys, topicIdOfKey } from "./PartitionKey.js"

export interface Assignee {
  readonly memberId: string
  readonly instanceId: string | undefined
  readonly topics: ReadonlyArray<GroupTopic>
  /** Its last target. */
  readonly current: ReadonlyArray<PartitionKey>
}

/** A member's partitions of one topic. */
export interface TopicKeys {
  readonly topicId: number
  readonly keys: Array<PartitionKey>
  previous: TopicKeys | undefined
  next: TopicKeys | undefined
}

export class Seat {
  load = 0
  /** The topics are linked, because a Map whose first entry is deleted again and again takes quadratic time to find the next. */
  first: TopicKeys | undefined = undefined
  private last: TopicKeys | undefined = undefined
  private readonly keysByTopic = new Map<number, TopicKeys>()
  /** Static members come first, and keep their place when they return under another id. */
  readonly name: string

  constructor(
    readonly member: Assignee,
    readonly index: number
  ) {
    this.name = member.instanceId === undefined ? `1${member.memberId}` : `0${member.instanceId}`
  }

  give(key: PartitionKey): void {
    const topicId = topicIdOfKey(key)
    const known = this.last?.topicId === topicId ? this.last : this.keysByTopic.get(topicId)
    this.load++
    if (known !== undefined) return void known.keys.push(key)
    const topic: TopicKeys = { topicId, keys: [key], previous: undefined, next: undefined }
    this.keysByTopic.set(topicId, topic)
    this.append(topic)
  }

  /** Takes one partition away. The topic goes to the back, so that the next move takes from another. */
  take(topic: TopicKeys): PartitionKey {
    const { keys, next, previous } = topic
    if (previous === undefined) this.first = next
    else previous.next = next
    if (next === undefined) this.last = previous
    else next.previous = previous
    if (keys.length > 1) this.append(topic)
    else this.keysByTopic.delete(topic.topicId)
    this.load--
    return keys.pop() as PartitionKey
  }

  target(): ReadonlyArray<PartitionKey> {
    const keys: Array<PartitionKey> = []
    for (let topic = this.first; topic !== undefined; topic = topic.next) for (const key of topic.keys) keys.push(key)
    return sortedKeys(keys)
  }

  private append(topic: TopicKeys): void {
    topic.previous = this.last
    topic.next = undefined
    if (this.last === undefined) this.first = topic
    else this.last.next = topic
    this.last = topic
  }
}
