/**
 * The lowest offsets of the log that sessions need. There may be a million sessions, so they are scanned in steps, and only if the result
 * can have changed.
 *
 * Invariant: a session never comes to need an offset below the result of a scan. It gets older messages only from a shared group, and the
 * scan's `limit` includes what those held when it began.
 */
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"

interface Holder {
  lowestHeld(source: number): number
}

interface Scan {
  /** The start of the log at that time. */
  readonly start: number
  lowest: number
  /** A session that needed `lowest`. The log cannot be trimmed further until it moves on. */
  blocker: Holder | undefined
}

export class SessionHolds {
  private readonly scansBySource = new Map<number, Scan>()

  constructor(private readonly sessions: () => Iterable<Holder>) {}

  /** At most `limit`. `overtaken` is called for the sessions that need something before `start`, the start of the log. */
  lowestHeld(
    source: number,
    range: { start: number; limit: number },
    overtaken: (holder: Holder) => void
  ): Effect.Effect<number> {
    const { limit, start } = range
    const last = this.scansBySource.get(source)
    if (last !== undefined && (start <= last.lowest || start === last.start)) {
      const isBlocked = () => last.blocker !== undefined && last.blocker.lowestHeld(source) <= last.lowest
      if (last.lowest >= limit || isBlocked()) return Effect.succeed(Math.min(limit, last.lowest))
    }
    const scan: Scan = { start, lowest: limit, blocker: undefined }
    const visited = visitInSteps("messaging.session-holds", this.sessions(), (session) => {
      const held = session.lowestHeld(source)
      if (held < start) overtaken(session)
      if (held >= scan.lowest) return
      scan.lowest = held
      scan.blocker = session
    })
    return Effect.map(visited, () => {
      this.scansBySource.set(source, scan)
      return scan.lowest
    })
  }
}
