/**
 * Computes the lag of many groups. Each partition is looked at once, however many groups read it, and the event loop turns between the steps.
 * A reader serves one pass over the groups, because it keeps the offsets that it has seen.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { nextTurn } from "@effectmq/schemas/Ticks"
import * as Effect from "effect/Effect"
import type { GroupOperations, GroupProgress } from "../../groups/GroupOperations.js"
import type { TenantTopics } from "../../topics/TenantTopics.js"
import { shareLag } from "../shares/core/shareText.js"

export const askedAtOnceMax = 16

/** The work of one turn, counted in committed offsets. It takes about a millisecond. */
const unitsPerTurn = 10_000
const unitsPerLook = 100
const unitsPerTopic = 20

/** The offsets of a partition, or the reason why they are unknown. */
type Ends = { readonly startOffset: number; readonly endOffset: number } | string

export interface GroupLags extends Pick<GroupProgress, "lag" | "unavailable"> {
  readonly lagByTopic: ReadonlyMap<string, number>
}

type Group = Parameters<GroupOperations["reachableProgress"]>[0]

export const lagOfCommit = (
  group: Group,
  committed: Parameters<typeof shareLag>[0],
  startOffset: number,
  endOffset: number
): number =>
  group.modern?.type === "share"
    ? shareLag(committed, startOffset, endOffset)
    : Math.max(0, endOffset - Math.max(committed.offset, startOffset))

export class LagReader {
  private readonly endsByTopicId = new Map<number, Map<number, Ends>>()
  private units = 0

  constructor(private readonly topics: Pick<TenantTopics, "get" | "look">) {}

  /** A partition that cannot be read does not hide the others. */
  lagsOf(group: Group): Effect.Effect<GroupLags> {
    return Effect.gen(this, function* () {
      const lagByTopic = new Map<string, number>()
      const unavailable: Array<GroupProgress["unavailable"][number]> = []
      let lag = 0
      for (const [name, committedByPartition] of [...group.offsets.topics()]) {
        const topic = this.topics.get(name)
        if (topic === undefined) continue
        const ends = yield* this.endsOf(topic, committedByPartition.keys())
        for (const [partition, committed] of committedByPartition) {
          const found = ends.get(partition)
          if (typeof found === "string") unavailable.push({ topic: name, partition, reason: found })
          else if (found !== undefined) {
            const behind = lagOfCommit(group, committed, found.startOffset, found.endOffset)
            lagByTopic.set(name, (lagByTopic.get(name) ?? 0) + behind)
            lag += behind
          }
        }
        yield* this.spend(unitsPerTopic + committedByPartition.size)
      }
      yield* this.spend(unitsPerTopic)
      unavailable.sort((left, right) =>
        left.topic === right.topic ? left.partition - right.partition : left.topic < right.topic ? -1 : 1
      )
      return { lag, lagByTopic, unavailable }
    })
  }

  private endsOf(topic: Topic, partitions: Iterable<number>): Effect.Effect<ReadonlyMap<number, Ends>> {
    const ends = this.endsByTopicId.get(topic.topicId) ?? new Map<number, Ends>()
    this.endsByTopicId.set(topic.topicId, ends)
    const unseen = Array.from(partitions).filter((partition) => partition < topic.partitions && !ends.has(partition))
    if (unseen.length === 0) return Effect.succeed(ends)
    const look = (partition: number) =>
      Effect.match(this.topics.look(topic, partition), {
        onFailure: ({ message }) => ends.set(partition, message),
        onSuccess: (shard) => ends.set(partition, { startOffset: shard.startOffset(), endOffset: shard.committedOffset() })
      })
    return Effect.gen(this, function* () {
      for (let at = 0, step = unitsPerTurn / unitsPerLook; at < unseen.length; at += step) {
        const some = unseen.slice(at, at + step)
        yield* Effect.forEach(some, look, { concurrency: askedAtOnceMax, discard: true })
        yield* this.spend(some.length * unitsPerLook)
      }
      return ends
    })
  }

  private spend(units: number): Effect.Effect<void> {
    this.units += units
    if (this.units < unitsPerTurn) return Effect.void
    this.units = 0
    return nextTurn
  }
}
