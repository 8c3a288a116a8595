/**
 * The shards that the next round of retention and compaction has to look at, so that a round costs nothing for idle shards.
 *
 * Invariant: a shard that is not a candidate has not changed since it was last looked at, and needs no cleaning until the horizon.
 * A full round looks at all shards and moves the horizon. It would also find a change that was not reported.
 */
import { dueInSteps } from "../../../shards/cleaningPasses.js"
import { type CleaningHost, mayNeedCleaning } from "./cleanShard.js"
import type { FileShard } from "../FileShard.js"

const roundsPerFullRound = 10

export class CleaningCandidates {
  readonly #shards = new Set<FileShard>()
  #horizonMs = Number.NEGATIVE_INFINITY
  #roundsLeft = 0

  constructor(
    private readonly log: CleaningHost,
    private readonly all: ReadonlyMap<number, FileShard>
  ) {}

  /** Must be called for every change of a shard's records, segments or options, and for its removal. */
  changed(shard: FileShard | undefined): void {
    if (shard?.removed === true) this.#shards.delete(shard)
    else if (shard !== undefined) this.#shards.add(shard)
  }

  /** The shards of a round that begins now and takes `intervalMs`. If the clock has jumped towards the horizon, the round is a full one. */
  beginRound(intervalMs: number): ReadonlyArray<FileShard> {
    const endMs = this.log.hooks.now() + intervalMs
    if (--this.#roundsLeft > 0 && endMs <= this.#horizonMs) return [...this.#shards]
    this.#roundsLeft = roundsPerFullRound
    this.#horizonMs = endMs + roundsPerFullRound * intervalMs
    return [...this.all.values()]
  }

  /** Yields those of the shards that may need cleaning now, with pauses. */
  due(shards: Iterable<FileShard>, which: "due" | "all"): AsyncGenerator<FileShard> {
    const { log } = this
    const isDue = (shard: FileShard, nowMs: number): boolean => {
      const isCandidate = !shard.removed && mayNeedCleaning(log, shard, which, Math.max(nowMs, this.#horizonMs))
      if (isCandidate) this.#shards.add(shard)
      else this.#shards.delete(shard)
      return isCandidate && mayNeedCleaning(log, shard, which, nowMs)
    }
    return dueInSteps(shards, isDue, () => log.hooks.now())
  }
}
