/**
 * The history of one partition as one target has it. A data directory that was replaced by an older copy cannot know that, so the target's
 * evidence decides whether its position belongs to the log.
 *
 * Invariants
 * - No record is sent in a branch before the target's position in that branch is compared with the log.
 * - A divergence becomes a private fork, which changes no id for other readers. It applies to the targets that have a position in its branch.
 */
import type { Fork } from "@effectmq/schemas/state/PartitionForks"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { decodeEvidence, type Evidence, encodeEvidence, extendEvidence, type MarkedRecord, noEvidence } from "./core/Evidence.js"
import { type Branch, forksOfTarget, isPrivate } from "./core/forks.js"
import type { Outage, Partition, Sink } from "../Connector.js"
import { type ComparedLog, findDivergence, recordAt } from "./findDivergence.js"
import type { LogLife } from "./LogLife.js"

/** The evidence for the positions within one batch. */
export interface BatchEvidence {
  /** Without an argument, for the end of the batch. */
  textAt(until?: number): string
  /** Is called once the target has the whole batch. */
  settle(): void
}

export class TargetHistory {
  private readonly forkIds = new Set<number>()
  /** For the current branch. */
  private evidence = noEvidence
  private storedUntil = 0

  constructor(
    private readonly run: string,
    private readonly storedPosition: NonNullable<Sink["storedPosition"]>,
    private readonly log: { readonly shard: Shard; readonly life: LogLife },
    private readonly placeOf: (branch: Pick<Branch, "forkId" | "inherited">) => Partition,
    private readonly repeatsUndecided: ComparedLog["repeatsUndecided"]
  ) {}

  forks(): ReadonlyArray<Fork> {
    return forksOfTarget(this.log.life.forks(), this.forkIds)
  }

  /** Finds the private forks that apply to this target. */
  findForks(position: number): Effect.Effect<void, Outage> {
    return Effect.gen({ self: this }, function* () {
      for (const { id } of this.log.life.forks().filter(isPrivate)) {
        if ((yield* this.storedPosition(this.placeOf({ forkId: id }), position)) !== undefined) this.forkIds.add(id)
      }
    })
  }

  /** Forks the branch if the target has other records in it than the log, and returns the offset of that fork. */
  compare(branch: Branch, position: number): Effect.Effect<number | undefined, Outage> {
    return Effect.gen({ self: this }, function* () {
      const { life, shard } = this.log
      const stored = yield* this.storedPosition(this.placeOf(branch), position)
      const evidence = decodeEvidence(stored?.evidence ?? "") ?? noEvidence
      this.evidence = evidence
      this.storedUntil = stored?.until ?? 0
      // The mirror has compared these records with those of its source.
      if (branch.inherited !== undefined) return undefined
      // A rollback does not affect a shared store, and other nodes may have appended to it.
      if (stored === undefined || !Number.isFinite(life.openedAt)) return undefined
      const neededFrom = Math.min(position, life.openedAt)
      const log = { shard, openings: life.openings(), until: branch.until, neededFrom, repeatsUndecided: this.repeatsUndecided }
      const found = (yield* findDivergence(evidence, log)) ?? this.divergenceWithoutEvidence(branch, neededFrom)
      if (found === undefined) return undefined
      const offset = Math.max(found, branch.from)
      const fork = yield* life.forkPrivately(offset, branch.forkId, this.forkIds)
      if (fork === undefined) return undefined
      this.forkIds.add(fork.id)
      return offset
    })
  }

  /** Reading continues at this offset. Evidence must describe every record after its first mark, so it begins again after a gap. */
  continueAt(offset: number): void {
    if (Math.min(offset, this.storedUntil) > this.evidence.until) this.evidence = noEvidence
  }

  /** For a batch with these records that ends at `end`. */
  evidenceFor(records: ReadonlyArray<MarkedRecord>, end: number): Effect.Effect<BatchEvidence, Outage> {
    const { life, shard } = this.log
    // A position after markers or aborted records claims those offsets too, and another history can have records there.
    const reading = records.at(-1)?.offset === end - 1 ? Effect.succeed(undefined) : recordAt(shard, end - 1)
    return Effect.map(reading, (tail) => {
      const [before, marked] = [this.evidence, tail === undefined ? records : [...records, tail]]
      let last: Evidence | undefined
      const at = (until: number) =>
        last?.until === until ? last : (last = extendEvidence(before, marked, until, life.openings()))
      return { textAt: (until = end) => encodeEvidence(at(until)), settle: () => void (this.evidence = at(end)) }
    })
  }

  /** A position without evidence is foreign if no owner of this log can have given it out. */
  private divergenceWithoutEvidence(branch: Branch, neededFrom: number): number | undefined {
    const { evidence, log, run, storedUntil } = this
    const { life } = log
    const isUnreached = Math.min(storedUntil, branch.until) > life.openedAt && !life.hasGivenOut(run, storedUntil)
    if (storedUntil <= evidence.until || !isUnreached) return undefined
    const from = Math.min(life.openedAt, Math.max(evidence.until, neededFrom))
    // The log was opened where it diverges. If no opening since `from` is unknown, the first of them is therefore early enough.
    const openings = life.openings()
    return openings.some(({ offset }) => offset <= from) ? (openings.find(({ offset }) => offset >= from)?.offset ?? from) : from
  }
}
