/**
 * Runs the long searches for the retained messages that match a filter, and keeps their results for the following pages.
 *
 * Invariants
 * - A filter has at most one search and one result, which all its readers share. A search covers every read that arrived before it started.
 * - At most `runningMax` searches run, and none starts while the results exceed their limit in bytes.
 * - A result is evicted only after a reader has finished it or its lease has ended, so readers make progress however many filters compete.
 * - A queued search is cancelled when its readers stop asking for it.
 */
import type { Slices } from "../../scheduling/Slices.js"
import { makeSlicesOf } from "../../scheduling/makeSlices.js"
import type { Retained } from "../../retained/Retained.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import { OrderedTopics } from "./OrderedTopics.js"

export interface SearchResult {
  /** `Retained.sequence` when the search started. */
  readonly sequence: number
  readonly topics: OrderedTopics
  readAtTick: number
  leasedUntilTick: number
}

interface QueuedSearch {
  readonly retained: Retained
  readonly filter: string
  askedAtTick: number
}

const runningMax = 2
/** The least that a result is charged, which also limits the number of results. */
const resultBytesMin = 16 * 1024
/** There are five ticks in a second. */
const leaseTicks = 25
const abandonedTicks = 25
const unusedTicks = 150

const bytesOf = ({ topics }: SearchResult): number => Math.max(resultBytesMin, topics.sizeBytes)

/** A search is named by its tenant and filter. */
export class RetainedSearches {
  /** Oldest first. */
  private readonly resultsByName = new Map<string, SearchResult>()
  private readonly queuedByName = new Map<string, QueuedSearch>()
  private readonly runningNames = new Set<string>()
  private readonly slices: Slices
  private resultBytes = 0
  private ticks = 0

  constructor(
    private readonly time: Time,
    private readonly onResult: (name: string) => void,
    private readonly resultBytesMax = 64 * 1024 * 1024
  ) {
    // The first turn of a search is limited only by this count, and all shard groups of a node begin a search in the same turn.
    this.slices = makeSlicesOf("messaging.retained-searches", time, 2000)
  }

  has(name: string): boolean {
    return this.resultsByName.has(name) || this.queuedByName.has(name) || this.runningNames.has(name)
  }

  /** Returns a result that covers the messages up to the sequence number `upTo`. Otherwise a search is due, and the reader has to ask again. */
  request(name: string, retained: Retained, filter: string, upTo: number): SearchResult | undefined {
    const result = this.resultsByName.get(name)
    if (result !== undefined && result.sequence >= upTo) {
      result.readAtTick = this.ticks
      return result
    }
    if (this.runningNames.has(name)) return undefined
    this.queuedByName.set(name, { retained, filter, askedAtTick: this.ticks })
    this.startQueued()
    return undefined
  }

  /** A reader has got the last page of the result. */
  finished(result: SearchResult): void {
    result.leasedUntilTick = 0
    this.startQueued()
  }

  tick(): void {
    const ticks = ++this.ticks
    for (const [name, { readAtTick }] of this.resultsByName) if (ticks - readAtTick >= unusedTicks) this.evict(name)
    for (const [name, { askedAtTick }] of this.queuedByName)
      if (ticks - askedAtTick >= abandonedTicks) this.queuedByName.delete(name)
    this.startQueued()
  }

  private startQueued(): void {
    for (const [name, search] of this.queuedByName) {
      if (this.runningNames.size >= runningMax || !this.makeRoom()) return
      this.queuedByName.delete(name)
      this.start(name, search)
    }
  }

  private makeRoom(): boolean {
    for (const [name, { leasedUntilTick }] of this.resultsByName) {
      if (this.resultBytes <= this.resultBytesMax) break
      if (leasedUntilTick <= this.ticks) this.evict(name)
    }
    return this.resultBytes <= this.resultBytesMax
  }

  private evict(name: string): void {
    const result = this.resultsByName.get(name)
    if (result !== undefined) this.resultBytes -= bytesOf(result)
    this.resultsByName.delete(name)
  }

  private start(name: string, { filter, retained }: QueuedSearch): void {
    const { sequence } = retained
    const cursor = retained.find(filter)
    const topics = new OrderedTopics()
    this.runningNames.add(name)
    this.slices.run({
      step: () => {
        const entry = cursor.next(16)
        if (entry !== undefined) topics.add(entry.message.topic)
        if (cursor.done) this.time.afterTick(() => this.complete(name, sequence, topics))
        return !cursor.done
      }
    })
  }

  /** The result replaces an older one of the filter, because it has every topic that the older readers still want. */
  private complete(name: string, sequence: number, topics: OrderedTopics): void {
    const result = { sequence, topics, readAtTick: this.ticks, leasedUntilTick: this.ticks + leaseTicks }
    this.evict(name)
    this.resultsByName.set(name, result)
    this.resultBytes += bytesOf(result)
    this.runningNames.delete(name)
    this.onResult(name)
    this.startQueued()
  }
}
