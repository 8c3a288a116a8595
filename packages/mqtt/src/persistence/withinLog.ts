/**
 * Fits a stored session to a log that has lost its last records. New messages take the offsets of those records, so an offset past the end
 * of the log would make the session skip them.
 */
import { rangesWithin } from "@effectmq/messaging/log/BacklogRanges"
import type { StoredProgress } from "../sessions/core/SessionRecords.js"
import type { LoadedSession } from "./LoadedSession.js"

/** An offset for each source of the log. */
type Offsets = ReadonlyArray<number>

const isPast = (offsets: Offsets, logEnds: Offsets): boolean => offsets.some((offset, source) => offset > logEnds[source])

const limited = (offsets: Offsets, logEnds: Offsets): Offsets =>
  offsets.map((offset, source) => Math.min(offset, logEnds[source] ?? offset))

const isProgressPast = ({ backlog, cancelled, positions }: StoredProgress, logEnds: Offsets): boolean =>
  isPast(positions, logEnds) ||
  backlog?.sources.some(({ knownEnd }, source) => knownEnd > logEnds[source]) === true ||
  cancelled?.some((offsets, source) => offsets.some((offset) => offset >= logEnds[source])) === true

const isSessionPast = ({ progress, subscriptionsByFilter }: LoadedSession, logEnds: Offsets): boolean => {
  for (const { since } of subscriptionsByFilter.values()) if (isPast(since, logEnds)) return true
  return progress !== undefined && isProgressPast(progress, logEnds)
}

const limitedProgress = (progress: StoredProgress, logEnds: Offsets): StoredProgress => {
  const { backlog, cancelled, positions } = progress
  return {
    ...progress,
    positions: limited(positions, logEnds),
    ...(cancelled && { cancelled: cancelled.map((offsets, source) => offsets.filter((offset) => offset < logEnds[source])) }),
    ...(backlog && {
      backlog: {
        count: backlog.count,
        sources: backlog.sources.map(({ knownEnd, ranges }, source) => ({
          knownEnd: Math.min(knownEnd, logEnds[source]),
          ranges: rangesWithin(ranges, 0, logEnds[source])
        }))
      }
    })
  }
}

/** Returns `loaded` itself if it fits. Any other result must be stored at once, because a later restart cannot tell that offsets were reused. */
export const withinLog = (loaded: LoadedSession, logEnds: Offsets): LoadedSession => {
  if (!isSessionPast(loaded, logEnds)) return loaded
  const { header, progress, subscriptionsByFilter } = loaded
  return {
    header,
    progress: progress && limitedProgress(progress, logEnds),
    subscriptionsByFilter: new Map(
      Array.from(subscriptionsByFilter, ([filter, stored]) => [filter, { ...stored, since: limited(stored.since, logEnds) }])
    )
  }
}
