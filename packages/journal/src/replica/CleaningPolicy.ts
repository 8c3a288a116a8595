/**
 * Controls what the engines of a replica may remove by themselves, through the options with which its shards are opened.
 */
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import type { Catalogued } from "@effectmq/schemas/journal/JournalState"
import { compacts, type ShardOptions } from "@effectmq/storage/Shard"
import { withoutCompaction } from "@effectmq/storage/topics/TopicShard"
import type { Run } from "../storageCalls.js"
import { isCleaned, type PrimaryCleaning } from "./PrimaryCleaning.js"
import { type HeldShard, isOpen } from "./ShardOpenings.js"

/** What the engines may remove by themselves. With `following`, they only compact what the primary has compacted. */
export type Cleaning = "none" | "following" | "retention" | "all"

const appliesRetention = (cleaning: Cleaning): boolean => cleaning === "retention" || cleaning === "all"

const retentionsPerStep = 128

export interface CleanedShards {
  readonly held: ReadonlyMap<string, HeldShard>
  readonly primary: PrimaryCleaning
  /** Opens these shards again, with the current `engineOptions`. */
  load(shards: Iterable<readonly [string, Catalogued]>): Promise<void>
}

export class CleaningPolicy {
  private cleaning: Cleaning = "none"
  /** The shards whose engines have not been told yet that they may apply retention. */
  private unretained: Iterator<[string, HeldShard]> | undefined
  /** The results of `engineOptions` under the current `cleaning`. */
  private commonOptions = new WeakMap<ShardOptions, ShardOptions>()

  constructor(
    private readonly shards: CleanedShards,
    private readonly run: Run
  ) {}

  /** This is another object whenever `engineOptions` may give other results. */
  get version(): object {
    return this.commonOptions
  }

  /**
   * Returns undefined if it is so already. Entries wait for the result, so it covers only the shards that could otherwise lose records, or that
   * are compacted. A large group starts its retention later, with `startRetention`. A shard that is not open gets its options when it opens.
   */
  allow(cleaning: Cleaning): Promise<void> | undefined {
    if (cleaning === this.cleaning) return undefined
    const changesRetention = appliesRetention(cleaning) !== appliesRetention(this.cleaning)
    const startsLater = appliesRetention(cleaning) && this.shards.held.size > retentionsPerStep
    this.cleaning = cleaning
    this.commonOptions = new WeakMap()
    if (changesRetention) this.unretained = startsLater ? this.shards.held.entries() : undefined
    const urgent: Array<readonly [string, HeldShard]> = []
    this.shards.held.forEach((held, key) => {
      if (!isOpen(held)) return
      if (changesRetention && !startsLater ? isCleaned(held.options) : compacts(held.options.cleanup)) urgent.push([key, held])
    })
    return this.shards.load(urgent)
  }

  /** Gives some more shards their retention. Returns undefined if all have it. It must not run beside `apply`, which may remove them. */
  startRetention(): Promise<void> | undefined {
    if (this.unretained === undefined) return undefined
    const step: Array<readonly [string, HeldShard]> = []
    while (step.length < retentionsPerStep && this.unretained !== undefined) {
      const next = this.unretained.next()
      if (next.done === true) this.unretained = undefined
      else step.push(next.value)
    }
    return this.shards
      .load(step.filter(([, held]) => isOpen(held) && isCleaned(held.options)))
      .then(() => this.run(nextTurnOf("journal.shard-set")))
  }

  /** The log keeps an entry until the next checkpoint, which syncs the store's engine and no other. */
  engineOptions(key: string, options: ShardOptions, isInStoreEngine: boolean): ShardOptions {
    const { cleaning } = this
    // The options of a compacted shard may follow the reports about that one shard.
    const isCommon = isInStoreEngine && !compacts(options.cleanup)
    const known = isCommon ? this.commonOptions.get(options) : undefined
    if (known !== undefined) return known
    // Unless a shard is compacted, it is kept in the same way with and without a primary, so a failover need not open it again.
    const isFollowing = cleaning === "following" || (cleaning === "none" && !compacts(options.cleanup))
    const effective: ShardOptions = {
      ...options,
      ...(cleaning === "none" ? { retentionMs: undefined, retentionBytes: undefined } : {}),
      ...(isFollowing ? this.shards.primary.optionsOf(key, options) : {}),
      ...(cleaning === "all" || cleaning === "following" ? {} : withoutCompaction),
      durability: isInStoreEngine ? "os" : "fsync"
    }
    if (isCommon) this.commonOptions.set(options, effective)
    return effective
  }
}
