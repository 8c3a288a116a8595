/**
 * Fits a stored session to a log that has lost its last records. New messages take the offsets of those records, so an offset past the end
 * of the log would make the session skip them.
 */
import { type Backlog, limitedBacklog, offsetCountOf } from "@effectmq/messaging/log/BacklogRanges"
import { notStored } from "../sessions/core/outbound/Delivery.js"
import type { StoredDelivery, StoredProgress } from "../sessions/core/SessionRecords.js"
import type { LoadedSession } from "./LoadedSession.js"

/** An offset for each source of the log. */
type Offsets = ReadonlyArray<number>

export const isPast = (offsets: Offsets, logEnds: Offsets): boolean => offsets.some((offset, source) => offset > logEnds[source])

export const limited = (offsets: Offsets, logEnds: Offsets): Offsets =>
  offsets.map((offset, source) => Math.min(offset, logEnds[source] ?? offset))

const isLost = ({ offset, source }: StoredDelivery, logEnds: Offsets): boolean => source >= 0 && offset >= logEnds[source]

const isProgressPast = ({ backlog, cancelled, inflight, positions }: StoredProgress, logEnds: Offsets): boolean =>
  isPast(positions, logEnds) ||
  inflight.some((delivery) => isLost(delivery, logEnds)) ||
  backlog?.sources.some(({ knownEnd }, source) => knownEnd > logEnds[source]) === true ||
  cancelled?.some((offsets, source) => offsets.some((offset) => offset >= logEnds[source])) === true

const isSessionPast = ({ progress, subscriptionsByFilter }: LoadedSession, logEnds: Offsets): boolean => {
  for (const { since } of subscriptionsByFilter.values()) if (isPast(since, logEnds)) return true
  return progress !== undefined && isProgressPast(progress, logEnds)
}

/** A count that is too high would make the offline limit drop messages, so each lost offset counts as a message. */
const limitedCountedBacklog = ({ count, sources }: Backlog, logEnds: Offsets): Backlog => {
  const kept = sources.map((stored, source) => limitedBacklog(stored, logEnds[source]))
  return { count: Math.max(0, count - offsetCountOf(sources) + offsetCountOf(kept)), sources: kept }
}

/** A lost message keeps its packet identifier, but neither its place in the log nor its shared group. */
const limitedDelivery = (delivery: StoredDelivery, logEnds: Offsets): StoredDelivery =>
  isLost(delivery, logEnds) ? { ...delivery, source: notStored, groupFilter: undefined, handOut: 0 } : delivery

const limitedProgress = (progress: StoredProgress, logEnds: Offsets): StoredProgress => {
  const { backlog, cancelled, inflight, positions } = progress
  return {
    ...progress,
    positions: limited(positions, logEnds),
    ...(cancelled && { cancelled: cancelled.map((offsets, source) => offsets.filter((offset) => offset < logEnds[source])) }),
    inflight: inflight.map((delivery) => limitedDelivery(delivery, logEnds)),
    ...(backlog && { backlog: limitedCountedBacklog(backlog, logEnds) })
  }
}

/** Returns `loaded` itself if it fits. Any other result must be durable before the log grows, because a later restart cannot tell that offsets were reused. */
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
