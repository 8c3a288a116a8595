/**
 * Counts, after a restart, what waits in the log for subscribers that are away: one pass over each source for all of them, a piece at a
 * time, beside other work. Whoever comes back before it is done gets all that waits, and its count is of no use any more.
 */
import type { RouteTable } from "../core/RouteTable.js"
import type { MessageLog } from "./MessageLog.js"
import type { LogEntry } from "../Subscriber.js"
import type { Time } from "../Time.js"

const pieceBytesMax = 128 * 1024
/** Between two pieces: clients that are there come first. */
const restMs = 2
/** The count of a longer log begins after a wait, so that its first pieces do not add to the turns in which the node opens its listeners. */
const shortLogOffsetsMax = 10_000
const beginningMs = 250

export const countBacklog = (routes: RouteTable, log: MessageLog, time: Time): void => {
  const count = (entry: LogEntry) => {
    const { message, source, offset } = entry
    if (message.destinations?.isCopy === true) return
    for (const match of routes.logReaders(message.topic).logged) {
      const { noLocal, since, subscriber } = match
      if (offset < (since[source] ?? 0) || (noLocal && subscriber.clientId === message.publisher)) continue
      subscriber.deliverLogged(entry, match)
    }
  }
  const countFrom = (source: number, from: number, until: number, isGapless = true): void => {
    if (from >= until) return
    const isWaitedFor = (topic: string) => routes.logReaders(topic).logged.some(({ subscriber }) => !subscriber.online)
    log.read(source, from, pieceBytesMax, isWaitedFor, (entries, nextOffset) => {
      log.isCounting = true
      for (const entry of entries) if (entry.offset < until) count(entry)
      log.isCounting = false
      // Feeds pass over what was counted. A read that makes no progress leaves an offset out, so they must read from there on.
      if (isGapless) log.counts[source] = { reached: Math.min(until, nextOffset), until }
      const goOn = () => countFrom(source, Math.max(from + 1, nextOffset), until, isGapless && nextOffset > from)
      if (log.arrivals.isFleet) log.arrivals.rest(goOn)
      else time.after(restMs, goOn)
    })
  }
  for (let source = 0; source < log.sourceCount; source++) {
    const [from, until] = [log.start(source), log.dispatched(source)]
    if (until - from <= shortLogOffsetsMax) countFrom(source, from, until)
    else time.after(beginningMs, () => countFrom(source, from, until))
  }
}
