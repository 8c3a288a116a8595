/**
 * The positions of jobs whose outputs are not copied yet. Each job waits only for the topics that it writes, because after a failover
 * it sends all its outputs again since the last stored position.
 */
import type { JobReport } from "@effectmq/schemas/metadata/SourceJob"
import type { SourceEnd } from "../sourceEnds.js"
import { keyOf } from "./jobPositions.js"

/** The reports of one question to the source, and the ends that their outputs had afterwards. */
interface Round {
  reports: ReadonlyArray<JobReport>
  ends: ReadonlyArray<SourceEnd>
  readonly version: number
}

const roundsMax = 16

export class PendingPositions {
  private readonly rounds = new Set<Round>()

  /** Returns the reports that may be added. A pending position is not replaced, or a copy that always lags would never reach one. */
  admissible(reports: ReadonlyArray<JobReport>): ReadonlyArray<JobReport> {
    if (this.rounds.size >= roundsMax) return []
    const pendingKeys = new Set([...this.rounds].flatMap((round) => round.reports.map(keyOf)))
    return reports.filter((report) => !pendingKeys.has(keyOf(report)))
  }

  add(round: Round): void {
    this.rounds.add(round)
  }

  /** Stores and forgets the positions whose outputs are copied. */
  async release(
    isCopied: (end: SourceEnd) => Promise<boolean>,
    store: (reports: ReadonlyArray<JobReport>, version: number) => Promise<void>
  ): Promise<void> {
    for (const round of this.rounds) {
      const behind = new Set<string>()
      for (const end of round.ends) if (!behind.has(end.topic) && !(await isCopied(end))) behind.add(end.topic).add("*")
      const mustWait = ({ outputs }: JobReport) => outputs.some((name) => behind.has(name))
      await store(
        round.reports.filter((report) => !mustWait(report)),
        round.version
      )
      round.reports = round.reports.filter(mustWait)
      round.ends = round.ends.filter(({ topic }) => behind.has(topic))
      if (round.reports.length === 0) this.rounds.delete(round)
    }
  }
}
