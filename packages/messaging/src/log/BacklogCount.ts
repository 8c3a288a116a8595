/**
 * Counts, after a restart, what waits in the log for subscribers that are away: one pass over each source for all of them, a piece at a
 * time, beside other work. Whoever comes back before it is done gets all that waits, and its count is of no use any more.
 */
import type { RouteTable } from "../core/RouteTable.js"
import type { MessageLog, ReadCallback } from "./MessageLog.js"
import type { LogEntry, Match } from "../Subscriber.js"
import type { Time } from "../Time.js"

const pieceBytesMax = 128 * 1024
/** Between two pieces: clients that are there come first. */
const restMs = 2
/** The count of a longer log begins after a wait, so that its first pieces do not add to the turns in which the node opens its listeners. */
const shortLogOffsetsMax = 10_000
const beginningMs = 250

const isForAbsent = ({ subscriber }: Match): boolean => !subscriber.online
const everyTopic = (): boolean => true

export const countBacklog = (routes: RouteTable, log: MessageLog, time: Time): void => {
  const isWaitedFor = (topic: string) => routes.logReaders(topic).logged.some(isForAbsent)
  /** Returns whether the entry is for a subscriber that is away. */
  const count = (entry: LogEntry): boolean => {
    const { message, source, offset } = entry
    if (message.destinations?.isCopy === true) return false
    const { logged } = routes.logReaders(message.topic)
    if (!logged.some(isForAbsent)) return false
    for (const match of logged) {
      const { noLocal, since, subscriber } = match
      if (offset < (since[source] ?? 0) || (noLocal && subscriber.clientId === message.publisher)) continue
      subscriber.deliverLogged(entry, match)
    }
    return true
  }
  /** Among a million subscriptions, finding a topic costs more than decoding its message. So a dense part of the log is read unfiltered. */
  const countFrom = (source: number, from: number, until: number, isGapless = true, isDense = false): void => {
    if (from >= until) return
    const countPiece: ReadCallback = (entries, nextOffset) => {
      let counted = 0
      log.isCounting = true
      for (const entry of entries) if (entry.offset < until && count(entry)) counted++
      log.isCounting = false
      // Feeds pass over what was counted. A read that makes no progress leaves an offset out, so they must read from there on.
      if (isGapless) log.counts[source] = { reached: Math.min(until, nextOffset), until }
      const next = Math.max(from + 1, nextOffset)
      const goOn = () => countFrom(source, next, until, isGapless && nextOffset > from, 2 * counted >= next - from)
      if (log.arrivals.isFleet) log.arrivals.rest(goOn)
      else time.after(restMs, goOn)
    }
    log.read(source, from, pieceBytesMax, isDense ? everyTopic : isWaitedFor, countPiece, !isDense)
  }
  for (let source = 0; source < log.sourceCount; source++) {
    const [from, until] = [log.start(source), log.dispatched(source)]
    if (until - from <= shortLogOffsetsMax) countFrom(source, from, until)
    else time.after(beginningMs, () => countFrom(source, from, until))
  }
}
