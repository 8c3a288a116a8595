/**
 * Keeps a follower from deleting what its primary still has. Replicas cut their segments at different offsets and clean them at different
 * times, so they would not come to the same result by themselves. The primary therefore reports how far it has cleaned each shard. A follower
 * trims to the same start, and compacts no further than the primary has.
 *
 * The reports are not entries of the journal, because a replica must be able to free space when its disk takes no entries.
 */
import type { CleanedShard } from "@effectmq/schemas/journal/JournalMessage"
import { compacts, type Shard, type ShardOptions } from "@effectmq/storage/Shard"
import type { Run } from "../storageCalls.js"
import type { HeldShard } from "./ShardOpenings.js"

type Held = ReadonlyMap<string, HeldShard>

/** Whether the engines remove records of such a shard by themselves. */
export const isCleaned = ({ cleanup, retentionBytes, retentionMs }: ShardOptions): boolean =>
  compacts(cleanup) || (retentionMs ?? retentionBytes) !== undefined

/** One report looks at so many shards at most, so that it costs the same however many shards the group has. */
const looksMax = 4096
/** After so many reports without a look, which take five minutes, a pass runs even if the engines have counted no cleaning. */
const skipsMax = 150

/** The primary's side, for one link to a follower. */
export class CleaningReports {
  /** The last report was full, so the next one should follow soon. */
  isBehind = false
  private readonly reported = new WeakMap<Shard, Pick<CleanedShard, "start" | "compacted">>()
  private pass: Iterator<[string, HeldShard]> | undefined
  /** The values of the shards' `cleanings` when the latest pass first saw them. It is undefined if a shard has no such counter or is not open. */
  private countsByCounter: Map<{ readonly count: number }, number> | undefined
  private passedShardCount = 0
  private skips = 0

  /** Whether the last report ended before the last shard. */
  get isMidway(): boolean {
    return this.pass !== undefined
  }

  /** Shards that were cleaned further since they were last reported. Each call continues where the one before it has ended. */
  next(held: Held, countMax: number): ReadonlyArray<CleanedShard> {
    const changed: Array<CleanedShard> = []
    if (this.pass === undefined) {
      if (this.isUnchanged(held) && ++this.skips <= skipsMax) return changed
      this.pass = held.entries()
      this.countsByCounter = new Map()
      this.skips = 0
    }
    const { pass } = this
    for (let looks = 0; looks < looksMax && changed.length < countMax; looks++) {
      const next = pass.next()
      if (next.done === true) {
        this.pass = undefined
        this.passedShardCount = held.size
        break
      }
      const [key, { born, options, shard }] = next.value
      const counter = shard?.cleanings?.()
      if (counter === undefined) this.countsByCounter = undefined
      else if (this.countsByCounter?.has(counter) === false) this.countsByCounter.set(counter, counter.count)
      if (shard === undefined) continue
      const start = shard.startOffset()
      const compacted = compacts(options.cleanup) ? (shard.compactedOffset?.() ?? shard.committedOffset()) : 0
      const before = this.reported.get(shard)
      if (start === (before?.start ?? 0) && compacted === (before?.compacted ?? 0)) continue
      this.reported.set(shard, { start, compacted })
      changed.push({ key, born, start, compacted })
    }
    this.isBehind = changed.length >= countMax
    return changed
  }

  /** Whether another pass would certainly find nothing. */
  private isUnchanged(held: Held): boolean {
    if (this.countsByCounter === undefined || held.size !== this.passedShardCount) return false
    return [...this.countsByCounter].every(([counter, count]) => counter.count === count)
  }
}

const trimsPerRoundMax = 256

/** A follower's side. */
export class PrimaryCleaning {
  private readonly cleanedByKey = new Map<string, CleanedShard>()
  /** The keys of shards that may still begin before the primary's start. */
  private readonly untrimmed = new Set<string>()

  constructor(
    private readonly held: Held,
    private readonly run: Run
  ) {}

  note(shards: ReadonlyArray<CleanedShard>): void {
    for (const cleaned of shards) {
      this.cleanedByKey.set(cleaned.key, cleaned)
      this.untrimmed.add(cleaned.key)
    }
  }

  /** A report that came before the shard was open takes effect now. */
  opened(key: string): void {
    if (this.cleanedByKey.has(key)) this.untrimmed.add(key)
  }

  /** The reports of a former primary no longer count. */
  clear(): void {
    this.cleanedByKey.clear()
    this.untrimmed.clear()
  }

  /** Forgets the report about a shard that is being removed, unless it is about a later shard of that name. */
  forget(key: string): void {
    if (this.of(key) !== undefined) this.cleanedByKey.delete(key)
  }

  /** What replaces the primary's options in a follower's copy. */
  optionsOf(key: string, { cleanup, retentionMs, segmentMs }: ShardOptions): Partial<ShardOptions> {
    return {
      retentionMs: undefined,
      retentionBytes: undefined,
      // Space is freed in whole segments, so one that grows slowly must end as early as it would with retention.
      segmentMs: retentionMs === undefined ? segmentMs : Math.min(segmentMs ?? Number.POSITIVE_INFINITY, retentionMs / 4),
      ...(compacts(cleanup) && { compactionEndMax: () => this.of(key)?.compacted ?? 0 })
    }
  }

  /** Starts the trims that are possible now, if there are any. `applied` is the index of the last entry that the shards have. */
  trim(applied: number): Promise<void> | undefined {
    if (this.untrimmed.size === 0) return undefined
    const trims: Array<Promise<void>> = []
    for (const key of this.untrimmed) {
      if (trims.length >= trimsPerRoundMax) break
      const [cleaned, shard] = [this.of(key), this.held.get(key)?.shard]
      if (cleaned === undefined || shard === undefined) {
        // A follower that lags may not have created the shard yet.
        if ((this.cleanedByKey.get(key)?.born ?? 0) <= applied) this.untrimmed.delete(key)
      } else if (shard.startOffset() >= cleaned.start) this.untrimmed.delete(key)
      else if (shard.startOffset() < shard.committedOffset()) {
        if (shard.committedOffset() >= cleaned.start) this.untrimmed.delete(key)
        trims.push(this.run(shard.trim(cleaned.start)).catch((error) => this.retry(key, error)))
      }
    }
    return trims.length === 0 ? undefined : Promise.all(trims).then(() => undefined)
  }

  private retry(key: string, error: unknown): never {
    this.untrimmed.add(key)
    throw error
  }

  /** The report about the shard that has this name here. */
  private of(key: string): CleanedShard | undefined {
    const cleaned = this.cleanedByKey.get(key)
    return cleaned?.born === this.held.get(key)?.born ? cleaned : undefined
  }
}
