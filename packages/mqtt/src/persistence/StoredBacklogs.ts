/**
 * Keeps the backlogs of a tenant's sessions in their progress records, so that a restart counts only the end of the log.
 *
 * Invariant: every message that waits for a session, from its stored position up to the checkpoint's *backlog end*, is in the ranges of its
 * stored backlog. A progress record without a backlog therefore says that nothing waits there, and an idle session needs no write.
 *
 * Three rules keep the invariant through a crash between any two writes:
 * - Every progress record covers the log at least up to the backlog end that is durable (`sessionBacklogOf`).
 * - A session is marked when a message begins to wait for it, or when the count after a restart finds one.
 * - A later backlog end is noted only once that count is complete. It is stored after the progress of all sessions that were marked by then.
 *
 * A backlog end of 0 promises nothing, and the whole log is counted. That is the state of the data of earlier releases, and it lasts until
 * the upgrade is finished, because release 0.10.0 writes progress without backlogs.
 */
import type { LargeSet } from "@effectmq/messaging/collections/LargeSet"
import { offsetCountOf, rangesWithin } from "@effectmq/messaging/log/BacklogRanges"
import { writeCostOf } from "@effectmq/messaging/log/FeedBacklog"
import { growthBetween, tailOffsetsMax } from "@effectmq/messaging/log/LogGrowth"
import type { MessageLog } from "@effectmq/messaging/log/MessageLog"
import type { Session } from "../sessions/core/Session.js"
import type { StoredProgress } from "../sessions/core/SessionRecords.js"
import { sessionSet } from "../sessions/sessionSet.js"

/** The log must grow by this many offsets for each session that is written, so the writes cost a fraction of what the messages do. */
const offsetsPerSession = 4
/** A long tail is a reason to write them sooner. That can happen again after this time for each session, so it takes a few percent of a core. */
const restMsPerSession = 0.2

/** The sessions to write before a checkpoint with later backlog ends. */
export interface DueBacklogs {
  readonly sessions: LargeSet<Session>
  readonly cost: number
}

export class StoredBacklogs {
  private marked = sessionSet()
  /** The cost of writing the marked sessions, in sessions without gaps. */
  cost = 0
  /** Until this uptime, a long tail is no reason to write. */
  private restEndMs = Number.NEGATIVE_INFINITY
  /** The ends of the log's sources at the restart. */
  logEnds: ReadonlyArray<number> = []
  private isFinalized = (): boolean => false

  /** `ends` has the backlog end of each source, or is empty. */
  constructor(public ends: ReadonlyArray<number>) {}

  /** Whether progress records must have their backlogs. Once it is true, it stays true. */
  get areStored(): boolean {
    return this.isFinalized()
  }

  /**
   * Must be called before sessions are restored. Returns false if the stored ends are void, because the log or the sessions have lost records
   * that they cover.
   */
  open(log: MessageLog, isFinalized: () => boolean, areSessionsComplete: boolean): boolean {
    // A node that takes over may not have learnt yet that the upgrade is finished.
    let wasFinalized = this.ends.length > 0
    this.isFinalized = () => (wasFinalized ||= isFinalized())
    this.logEnds = log.counts.map((_, source) => log.dispatched(source))
    const isValid = areSessionsComplete && this.ends.every((end, source) => end <= this.logEnds[source])
    if (!isValid) this.ends = []
    for (const [source, count] of log.counts.entries()) count.skipStored(this.ends[source] ?? 0)
    return isValid
  }

  /**
   * Moves the positions of a restored session to its first waiting messages, and limits its backlog to the ranges after them. The progress
   * must fit the log (`withinLog`).
   */
  restored(progress: StoredProgress, log: MessageLog): StoredProgress {
    const { backlog, isOvertaken, positions } = progress
    if (backlog === undefined && isOvertaken !== true)
      return { ...progress, positions: positions.map((position, source) => Math.max(position, this.ends[source] ?? 0)) }
    const sources = positions.map((position, source) => {
      const stored = backlog?.sources[source]
      const knownEnd = Math.max(stored?.knownEnd ?? 0, this.ends[source] ?? 0)
      // A session without a backlog learns of its loss by reading the part of the log that retention has removed.
      const ranges = rangesWithin(stored?.ranges ?? [position, log.start(source)], position, this.logEnds[source])
      return { knownEnd, ranges }
    })
    return {
      ...progress,
      positions: sources.map(({ knownEnd, ranges }, source) => ranges[0] ?? Math.max(positions[source], knownEnd)),
      backlog: { count: Math.min(backlog?.count ?? 0, offsetCountOf(sources)), sources }
    }
  }

  mark(session: Session): void {
    this.marked.add(session)
    this.cost += writeCostOf(session.outbound.feed)
  }

  forget(session: Session): void {
    if (this.marked.delete(session)) this.cost = this.marked.size === 0 ? 0 : this.cost - 1
  }

  /** Returns the marked sessions if the backlog ends should move to the positions now. Up to `freeCount` sessions need no growth of the log. */
  takeIfDue(
    log: MessageLog,
    positions: ReadonlyArray<number>,
    { freeCount, uptimeMs }: { readonly freeCount: number; readonly uptimeMs: number }
  ): DueBacklogs | undefined {
    if (!this.areStored || !log.isCounted) return undefined
    const growth = growthBetween(this.ends, positions)
    if (growth <= 0) return undefined
    if (growth < offsetsPerSession * this.cost && this.marked.size > freeCount) {
      if (growth < tailOffsetsMax || uptimeMs < this.restEndMs) return undefined
      this.restEndMs = uptimeMs + restMsPerSession * this.cost
    }
    const due = { sessions: this.marked, cost: this.cost }
    this.marked = sessionSet()
    this.cost = 0
    return due
  }

  /** Not all of the sessions could be written. */
  putBack({ cost, sessions }: DueBacklogs): void {
    for (const session of this.marked) sessions.add(session)
    this.marked = sessions
    this.cost += cost
  }
}
