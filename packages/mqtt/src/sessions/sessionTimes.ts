/**
 * The times of a session that follow the clock, and that decide which of two sessions of a client stays.
 */
import { neverExpires, type Session } from "./core/Session.js"

/** Not the time of its disconnect: a failover sets that, and would make a discarded session look newer than its successor. */
export const seenAtMs = ({ connectedAtMs, createdAtMs }: Session): number => Math.max(connectedAtMs, createdAtMs)

/** For a session without a client. If its interval has not begun (see `RestorePeriod`), this is the earliest time at which it can expire. */
export const expiryOf = ({ disconnectedAtMs, expirySeconds }: Session, nowMs: number): number =>
  expirySeconds === neverExpires ? Number.POSITIVE_INFINITY : (disconnectedAtMs || nowMs) + expirySeconds * 1000

/** For a restored session. 0 if it has no will, or if the will's delay has not begun (see `RestorePeriod`). */
export const willDueMsOf = ({ disconnectedAtMs, will }: Session, nowMs: number): number => {
  if (will === undefined) return 0
  if (disconnectedAtMs !== 0) return disconnectedAtMs + will.delaySeconds * 1000
  return will.delaySeconds === 0 ? nowMs : 0
}

/** The clock was set by `byMs`. A session without a client, and its will, keep as much time as they had left. */
export const shiftTimes = (
  session: Session,
  byMs: number,
  clock: { readonly nowMs: number; readonly begunAtMs: number }
): void => {
  // A restored session was not stamped by this clock, which may have been wrong since the start. It must not lose time.
  const isRestored = session.disconnectedAtMs !== 0 && session.disconnectedAtMs < clock.begunAtMs
  const shiftMs = isRestored ? Math.max(byMs, Math.min(0, clock.nowMs - session.disconnectedAtMs)) : byMs
  if (session.disconnectedAtMs !== 0) session.disconnectedAtMs += shiftMs
  if (session.willDueMs !== 0) session.willDueMs += shiftMs
}
