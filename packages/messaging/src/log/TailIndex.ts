/**
 * The offsets of each topic in the part of a source that no stored backlog covers. A recovery builds it once, so that a feed finds its own
 * entries there without waiting for the count (`countBacklog`). It needs no subscribers, and therefore also serves those that are rebuilt later.
 *
 * Invariant: it has every entry from `start` up to `end`. Without room it stops growing, and feeds depend on the count for the rest.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { TopicIndex } from "../topics/core/TopicIndex.js"
import { RangeList, type Ranges } from "./BacklogRanges.js"

/** How much a recovery may still index in all sources of a log together. */
export interface RecoveryLimit {
  offsetsLeft: number
  bytesLeft: number
}

/** A longer tail would delay the recovery noticeably. */
export const makeRecoveryLimit = (): RecoveryLimit => ({ offsetsLeft: 512 * 1024, bytesLeft: 128 * 1024 * 1024 })

const pieceBytesMax = 256 * 1024

/**
 * A step visits one node of the tree or one entry. Each lookup has steps of its own, and all lookups share some more for each entry. A fleet
 * with broad filters therefore falls back on the count, which reads the tail once for all sessions.
 */
const stepsPerLookup = 2048
const stepsPerFilter = 4
const sharedStepsPerEntry = 4

const memoryBytesMax = 64 * 1024 * 1024
/** Estimates of memory. A topic needs its text and its place in the tree besides. */
const offsetBytes = 12
const topicBytes = 80
/** The memory of offsets is taken for so many at a time. */
const offsetsPerBlock = 1024

const noEntry = -1

/** Entries are numbered by their distance from `start`. */
interface Topic {
  latestEntry: number
}

export class TailIndex {
  private readonly topicsByName = new Map<string, Topic>()
  private readonly tree = new TopicIndex<Topic>()
  /** For each entry, the one before it with the same topic. */
  private readonly earlierEntries: Array<number> = []
  private readonly memory: Allowance
  private sharedSteps = 0

  constructor(
    readonly start: number,
    private readonly nodeMemory: Allowance
  ) {
    this.memory = nodeMemory.upTo(() => memoryBytesMax)
  }

  get end(): number {
    return this.start + this.earlierEntries.length
  }

  /** Ignores any entry but the one at `end`. */
  add(name: string, offset: number): void {
    const entry = this.earlierEntries.length
    if (offset !== this.start + entry) return
    if (entry % offsetsPerBlock === 0) {
      if (this.isFull) return
      this.memory.take(offsetsPerBlock * offsetBytes)
    }
    const topic = this.topicsByName.get(name) ?? this.addTopic(name)
    if (topic === undefined) return
    this.earlierEntries.push(topic.latestEntry)
    topic.latestEntry = entry
    this.sharedSteps += sharedStepsPerEntry
  }

  /** Adds what the shard has committed. A failed read ends the index there, and the count reports it. */
  recover(shard: Shard, limit: RecoveryLimit): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const offsetCount = Math.max(0, shard.committedOffset() - this.start)
      if (offsetCount > limit.offsetsLeft) return
      limit.offsetsLeft -= offsetCount
      const pause = makePause("messaging.tail-index")
      for (; limit.bytesLeft > 0 && this.end < shard.committedOffset(); yield* pause) {
        const { batches, nextOffset } = yield* shard.read(this.end, { bytesMax: pieceBytesMax })
        for (const batch of batches) {
          limit.bytesLeft -= batch.length
          this.addBatch(batch)
        }
        if (batches.length === 0 || this.end < nextOffset) return
      }
    }).pipe(Effect.ignore)
  }

  /** The ranges from `start` to `end` that hold the entries whose topics match one of the filters, or undefined if the steps run out. */
  rangesOf(filters: ReadonlyArray<string>, start: number, end: number): Ranges | undefined {
    const offsets: Array<number> = []
    let stepsLeft = this.sharedSteps + stepsPerLookup + stepsPerFilter * filters.length
    for (const filter of filters) {
      for (const cursor = this.tree.find(filter); !cursor.done && --stepsLeft >= 0;) {
        let entry = cursor.next(1)?.latestEntry ?? noEntry
        for (; entry !== noEntry && this.start + entry >= start && --stepsLeft >= 0; entry = this.earlierEntries[entry])
          offsets.push(this.start + entry)
      }
    }
    this.sharedSteps = Math.max(0, Math.min(this.sharedSteps, stepsLeft))
    if (stepsLeft < 0) return undefined
    const list = new RangeList(Number.POSITIVE_INFINITY, end)
    for (const offset of Float64Array.from(offsets).sort()) list.add(offset, offset + 1)
    return list.ranges
  }

  close(): void {
    this.memory.close()
  }

  private get isFull(): boolean {
    return this.memory.isFull || this.nodeMemory.isFull
  }

  private addBatch(batch: Uint8Array): void {
    for (const record = new RecordCursor(batch); record.next();)
      this.add(record.bytes.toString("utf8", record.keyStart, record.keyEnd), record.offset)
  }

  private addTopic(name: string): Topic | undefined {
    if (this.isFull) return undefined
    const topic = { latestEntry: noEntry }
    const treeBytes = this.tree.memoryBytes
    this.topicsByName.set(name, topic)
    this.tree.set(name, topic)
    this.memory.take(topicBytes + name.length + this.tree.memoryBytes - treeBytes)
    return topic
  }
}
