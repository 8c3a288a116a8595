/**
 * Computes the lag of many groups. Each partition is looked at once, however many groups read it, and the event loop turns between the steps.
 * A reader serves one pass over the groups, because it keeps the offsets that it has seen.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { sortInSteps } from "@effectmq/runtime/scheduler/sortInSteps"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import type { PartitionEnds, TopicPartition } from "@effectmq/topics/TopicPartitions"
import * as Effect from "effect/Effect"
import type { CommittedOffset } from "../core/GroupRecords.js"
import type { Group } from "../Group.js"
import type { TenantTopics } from "../../topics/TenantTopics.js"
import { shareLag } from "../core/shareText.js"
import type { UnavailablePartition } from "@effectmq/schemas/admin/Groups"

/** The work of one turn, counted in committed offsets. It takes about a millisecond. */
const unitsPerTurn = 10_000
const unitsPerLook = 20
const unitsPerTopic = 20
/** Topics that an earlier group has covered cost no units, but a group may have 100,000 of them. */
const topicsPerTurn = 10_000
/** Partitions whose ends are asked for together. */
const looksPerStep = 1000

/** How far a group is in one partition. */
export interface PartitionProgress {
  readonly topic: string
  readonly partition: number
  /** The next record that it reads. */
  readonly offset: number
  /** One past the last record. */
  readonly endOffset: number
  /** Records that it has not read. */
  readonly lag: number
  readonly committedMs: number
}

export interface GroupProgress {
  /** Of `partitions`. */
  readonly lag: number
  readonly partitions: ReadonlyArray<PartitionProgress>
  readonly unavailable: ReadonlyArray<UnavailablePartition>
}

export interface GroupLags extends Pick<GroupProgress, "lag" | "unavailable"> {
  /** A topic is left out if one of its partitions is unavailable. */
  readonly lagByTopic: ReadonlyArray<readonly [topic: string, lag: number]>
}

interface SeenTopic {
  readonly topic: Topic
  /** By partition. null while the partition is being asked for. */
  readonly ends: Array<PartitionEnds | null | undefined>
  unseenCount: number
}

const lagOfCommit = (group: Group, committed: Parameters<typeof shareLag>[0], startOffset: number, endOffset: number): number =>
  group.modern?.type === "share"
    ? shareLag(committed, startOffset, endOffset)
    : Math.max(0, endOffset - Math.max(committed.offset, startOffset))

const byPlace = (left: UnavailablePartition, right: UnavailablePartition): number =>
  left.topic === right.topic ? left.partition - right.partition : left.topic < right.topic ? -1 : 1

type TopicOffsets = readonly [topic: string, committedByPartition: ReadonlyMap<number, CommittedOffset>]

/** The offsets of a group in the given topics, or in all. */
const offsetsIn = ({ offsets }: Group, names: ReadonlySet<string> | undefined): Iterable<TopicOffsets> => {
  const all = offsets.topics()
  if (names === undefined) return all
  const found: Array<TopicOffsets> = []
  for (const name of names.size < all.size ? names : all.keys()) {
    const committedByPartition = all.get(name)
    if (committedByPartition !== undefined && names.has(name)) found.push([name, committedByPartition])
  }
  return found
}

export class LagReader {
  /** All work so far, counted in committed offsets. */
  units = 0
  /** The sum of the end offsets that were found. It stays the same from one pass to the next while no record is appended. */
  endOffsetSum = 0
  private turnEndUnits = unitsPerTurn
  private readonly seenByName = new Map<string, SeenTopic>()

  constructor(private readonly topics: Pick<TenantTopics, "get" | "endsOf">) {}

  /** A partition that cannot be read does not hide the others. With `names`, only those topics count. */
  forEach(
    groups: ReadonlyArray<Group>,
    visit: (group: Group, lags: GroupLags) => void,
    names?: ReadonlySet<string>
  ): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      yield* this.look(groups, names)
      for (const group of groups) {
        const lagByTopic: Array<readonly [string, number]> = []
        const unavailable: Array<UnavailablePartition> = []
        let lag = 0
        for (const [topic, committedByPartition] of offsetsIn(group, names)) {
          const ends = this.endsOf(topic)
          const unavailableBefore = unavailable.length
          let topicLag: number | undefined
          committedByPartition.forEach((committed, partition) => {
            const found = ends[partition]
            if (typeof found === "string") unavailable.push({ topic, partition, reason: found })
            else if (found) topicLag = (topicLag ?? 0) + lagOfCommit(group, committed, found.startOffset, found.endOffset)
          })
          if (topicLag !== undefined && unavailable.length === unavailableBefore) lagByTopic.push([topic, topicLag])
          lag += topicLag ?? 0
          if (this.spend(unitsPerTopic + committedByPartition.size)) yield* nextTurnOf("kafka.lag-reader")
        }
        visit(group, { lag, lagByTopic, unavailable: unavailable.sort(byPlace) })
        if (this.spend(unitsPerTopic)) yield* nextTurnOf("kafka.lag-reader")
      }
    })
  }

  /** In the order of topics and partitions. */
  progressOf(group: Group): Effect.Effect<GroupProgress> {
    return Effect.gen({ self: this }, function* () {
      yield* this.look([group])
      const partitions: Array<PartitionProgress> = []
      const unavailable: Array<UnavailablePartition> = []
      let totalLag = 0
      const names = [...group.offsets.topics().keys()]
      for (const topic of yield* inSteps("kafka.lag-reader", () =>
        sortInSteps(names, (left, right) => (left < right ? -1 : 1))
      )) {
        const ends = this.endsOf(topic)
        for (const [partition, found] of ends.entries()) {
          const committed = group.offsets.get(topic, partition)
          if (committed === undefined || found === undefined || found === null) continue
          if (typeof found === "string") unavailable.push({ topic, partition, reason: found })
          else {
            const { endOffset, startOffset } = found
            const lag = lagOfCommit(group, committed, startOffset, endOffset)
            partitions.push({ topic, partition, offset: committed.offset, endOffset, lag, committedMs: committed.committedMs })
            totalLag += lag
          }
        }
        if (this.spend(unitsPerTopic + 4 * ends.length)) yield* nextTurnOf("kafka.lag-reader")
      }
      return { lag: totalLag, partitions, unavailable }
    })
  }

  /** Empty for a topic that was deleted since its partitions were looked at. */
  private endsOf(name: string): SeenTopic["ends"] {
    const seen = this.seenByName.get(name)
    return seen !== undefined && seen.topic.topicId === this.topics.get(name)?.topicId ? seen.ends : []
  }

  private seen(name: string): SeenTopic | undefined {
    const known = this.seenByName.get(name)
    const topic = known === undefined ? this.topics.get(name) : undefined
    if (topic === undefined) return known
    const seen = { topic, ends: [], unseenCount: topic.partitions }
    this.seenByName.set(name, seen)
    return seen
  }

  /** Finds the ends of all partitions in which the groups have offsets. */
  private look(groups: ReadonlyArray<Group>, names?: ReadonlySet<string>): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const wanted: Array<TopicPartition> = []
      const targets: Array<SeenTopic> = []
      const ask = Effect.suspend(() =>
        Effect.map(this.topics.endsOf(wanted), (found) => {
          found.forEach((ends, at) => {
            targets[at].ends[wanted[at][1]] = ends
            if (typeof ends !== "string") this.endOffsetSum += ends.endOffset
          })
          this.units += unitsPerLook * wanted.length
          wanted.length = targets.length = 0
        })
      )
      let topicCount = 0
      for (const group of groups) {
        for (const [name, committedByPartition] of offsetsIn(group, names)) {
          if (++topicCount % topicsPerTurn === 0) yield* nextTurnOf("kafka.lag-reader")
          const seen = this.seen(name)
          if (seen === undefined || seen.unseenCount === 0) continue
          for (const partition of committedByPartition.keys()) {
            if (partition >= seen.topic.partitions || seen.ends[partition] !== undefined) continue
            seen.ends[partition] = null
            seen.unseenCount--
            wanted.push([seen.topic, partition])
            targets.push(seen)
          }
          if (wanted.length >= looksPerStep) yield* ask
          if (this.spend(committedByPartition.size)) yield* nextTurnOf("kafka.lag-reader")
        }
        if (this.spend(1 + Math.min(group.offsets.topics().size, names?.size ?? Number.POSITIVE_INFINITY)))
          yield* nextTurnOf("kafka.lag-reader")
      }
      if (wanted.length > 0) yield* ask
    })
  }

  /** Returns whether the event loop must turn now. */
  private spend(units: number): boolean {
    this.units += units
    if (this.units < this.turnEndUnits) return false
    this.turnEndUnits = this.units + unitsPerTurn
    return true
  }
}
