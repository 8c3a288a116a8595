/**
 * How far a group has read: its committed offsets by topic and partition.
 */
import { entryBytes } from "./groupBytes.js"
import type { CommittedOffset } from "./GroupRecords.js"

export interface OffsetPlace {
  readonly topic: string
  readonly partition: number
}

/** Never before the topic was made, whichever clock said when that was: an older offset is of an earlier topic of that name. */
export const commitTimeMs = (topic: { readonly createdAtMs: number }, nowMs: number): number => Math.max(nowMs, topic.createdAtMs)

/** The fields by which an offset is told from one of an earlier topic of the name. */
export const commitStamp = (topic: { readonly createdAtMs: number; readonly topicId: number }, nowMs: number) => ({
  committedMs: commitTimeMs(topic, nowMs),
  topicId: topic.topicId
})

export class GroupOffsets {
  private readonly byTopic = new Map<string, Map<number, CommittedOffset>>()

  sizeBytes = 0
  /** While it is 0, the size of a topic's offsets follows from their number. */
  private metadataCharacters = 0
  /** No offset was committed before this time. It stays behind when the oldest offset is replaced or deleted. */
  private committedMsMin = Number.POSITIVE_INFINITY

  /** The record of each offset repeats the group's id. */
  constructor(private readonly groupIdBytes = 0) {}

  /** What an offset adds to `sizeBytes`. */
  bytesOf(topic: string, committed: CommittedOffset | undefined): number {
    return committed === undefined ? 0 : entryBytes + this.groupIdBytes + topic.length + committed.metadata.length
  }

  get isEmpty(): boolean {
    return this.byTopic.size === 0
  }

  topics(): ReadonlyMap<string, ReadonlyMap<number, CommittedOffset>> {
    return this.byTopic
  }

  get(topic: string, partition: number): CommittedOffset | undefined {
    return this.byTopic.get(topic)?.get(partition)
  }

  set(topic: string, partition: number, committed: CommittedOffset): void {
    const partitions = this.byTopic.get(topic)
    this.count(topic, partitions?.get(partition), -1)
    this.count(topic, committed, 1)
    if (committed.committedMs < this.committedMsMin) this.committedMsMin = committed.committedMs
    if (partitions === undefined) this.byTopic.set(topic, new Map<number, CommittedOffset>().set(partition, committed))
    else partitions.set(partition, committed)
  }

  delete(topic: string, partition: number): void {
    const partitions = this.byTopic.get(topic)
    this.count(topic, partitions?.get(partition), -1)
    if (partitions?.delete(partition) === true && partitions.size === 0) this.byTopic.delete(topic)
  }

  /** Returns the offsets that it has removed. */
  deleteTopic(topic: string): ReadonlyMap<number, CommittedOffset> {
    const partitions = this.byTopic.get(topic) ?? new Map<number, CommittedOffset>()
    if (this.metadataCharacters === 0) this.sizeBytes -= partitions.size * (entryBytes + this.groupIdBytes + topic.length)
    else for (const committed of partitions.values()) this.count(topic, committed, -1)
    this.byTopic.delete(topic)
    return partitions
  }

  /** Where something was committed, and it holds. */
  places(holds: (topic: string, committed: CommittedOffset) => boolean = () => true): ReadonlyArray<OffsetPlace> {
    const places: Array<OffsetPlace> = []
    for (const [topic, partitions] of this.byTopic) {
      partitions.forEach((committed, partition) => {
        if (holds(topic, committed)) places.push({ topic, partition })
      })
    }
    return places
  }

  /** Whether an offset was committed at that time or earlier. It reads the offsets only if one may be that old. */
  hasCommitUntil(timeMs: number): boolean {
    if (this.committedMsMin > timeMs) return false
    let oldestMs = Number.POSITIVE_INFINITY
    for (const partitions of this.byTopic.values()) {
      for (const { committedMs } of partitions.values()) {
        if (committedMs <= timeMs) return true
        oldestMs = Math.min(oldestMs, committedMs)
      }
    }
    this.committedMsMin = oldestMs
    return false
  }

  private count(topic: string, committed: CommittedOffset | undefined, sign: 1 | -1): void {
    this.sizeBytes += sign * this.bytesOf(topic, committed)
    this.metadataCharacters += sign * (committed?.metadata.length ?? 0)
  }
}
