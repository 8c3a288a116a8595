/**
 * The topics of one shape that this shard group watches at one owner, and the groups that have them as exact filters.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { LargeSet } from "../../collections/LargeSet.js"

/** Estimates of an empty watch, and of a string with its place in a map. */
const [watchBytes, entryBytes] = [1024, 80]

const sizeOf = (text: string): number => entryBytes + text.length

interface GroupFilters {
  readonly filters: LargeSet<string>
  readonly memory: Allowance
}

export class Watch {
  isWholeAnswered = false
  unsentTopics: Array<string> = []
  /** A route has needed the watch since the last expiry. */
  isUsed = true
  private readonly filtersByGroup = new Map<number, GroupFilters>()

  constructor(
    readonly id: number,
    readonly tenant: string,
    readonly shape: string,
    readonly begunAtMs: number,
    /** Whether the owner has answered for the topic. It is undefined if the whole shape is watched. */
    readonly topics: Map<string, boolean> | undefined,
    readonly memory: Allowance
  ) {
    memory.take(watchBytes)
  }

  addTopic(topic: string): void {
    this.topics?.set(topic, false)
    this.unsentTopics.push(topic)
    this.memory.take(sizeOf(topic))
  }

  isAnswered(topic: string): boolean {
    return this.isWholeAnswered || this.topics?.get(topic) === true
  }

  has(groupId: number, filter: string): boolean {
    return this.filtersByGroup.get(groupId)?.filters.has(filter) === true
  }

  change(groupId: number, added: ReadonlyArray<string>, removed: ReadonlyArray<string>): void {
    const known = this.filtersByGroup.get(groupId) ?? { filters: new LargeSet<string>(), memory: this.memory.upTo() }
    const { filters, memory } = known
    this.filtersByGroup.set(groupId, known)
    for (const filter of added) if (!filters.has(filter)) memory.take(sizeOf(filter))
    for (const filter of added) filters.add(filter)
    for (const filter of removed) if (filters.delete(filter)) memory.release(sizeOf(filter))
  }

  forget(groupId: number): void {
    this.filtersByGroup.get(groupId)?.memory.close()
    this.filtersByGroup.delete(groupId)
  }
}
