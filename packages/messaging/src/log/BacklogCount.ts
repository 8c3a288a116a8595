/**
 * Counts, after a restart, what waits in the log for subscribers that are away: one pass over each source for all of them, a piece at a
 * time, beside other work. The feeds learn from it where their entries are. A subscriber that returns before it is done searches the rest
 * of the log itself.
 */
import { inTurnWithRoom } from "@effectmq/runtime/scheduler/turns"
import { isForPublisherItself } from "../subscribers/Match.js"
import type { RouteTable } from "../routing/core/RouteTable.js"
import { isTransfer } from "../routing/Transfer.js"
import { CrowdPass, deliverIfDue } from "../delivery/CrowdPass.js"
import type { MessageLog, ReadCallback } from "./MessageLog.js"
import type { LogEntry, Match } from "../subscribers/Subscriber.js"
import type { Time } from "@effectmq/runtime/clock/Time"

const pieceBytesMax = 128 * 1024
/** Between two pieces: clients that are there come first. */
const restMs = 2
/** The count of a longer log, or for a crowd, begins after a wait. It would otherwise add to the turns in which the node opens its listeners. */
const shortLogOffsetsMax = 10_000
const beginningMs = 250

const isForAbsent = ({ subscriber }: Match): boolean => !subscriber.online
const everyTopic = (): boolean => true

export const countBacklog = (routes: RouteTable, log: MessageLog, time: Time): void => {
  const isWaitedFor = (topic: string): boolean => {
    const { crowd, logged } = routes.logReaders(topic)
    return (crowd !== undefined && crowd.loggedCount > 0) || logged.some(isForAbsent)
  }
  const countFor = (entry: LogEntry, match: Match): void => {
    log.isCounting = true
    deliverIfDue(entry, match)
    log.isCounting = false
  }
  /** Counts the entries from the index `first` on, in their order. `done` gets the number of those that were for an absent subscriber. */
  const count = (
    entries: ReadonlyArray<LogEntry>,
    first: number,
    countedBefore: number,
    done: (counted: number) => void
  ): void => {
    let [at, counted] = [first, countedBefore]
    let pass: CrowdPass<LogEntry> | undefined
    for (; at < entries.length; at++) {
      const entry = entries[at] as LogEntry
      const { crowd, logged } = routes.logReaders(entry.message.topic)
      if (crowd !== undefined && crowd.loggedCount > 0) pass ??= new CrowdPass(crowd, countFor)
      if (pass?.add(entry, crowd) === false) break
      if (pass === undefined && !logged.some(isForAbsent)) continue
      counted++
      for (const match of logged) if (!isForPublisherItself(match, entry.message)) countFor(entry, match)
    }
    if (pass === undefined) done(counted)
    else pass.run(log.crowdSlices, () => time.after(restMs, () => count(entries, at, counted, done)))
  }
  /** Among a million subscriptions, finding a topic costs more than decoding its message. So a dense part of the log is read unfiltered. */
  const countFrom = (source: number, from: number, until: number, isGapless = true, isDense = false): void => {
    if (from >= until) return
    const countPiece: ReadCallback = (entries, nextOffset) => {
      const wanted = entries.filter(
        ({ message, offset }) => offset < until && message.destinations?.isCopy !== true && !isTransfer(message)
      )
      count(wanted, 0, 0, (counted) => {
        // Feeds pass over what was counted. A read that makes no progress leaves an offset out, so they must read from there on.
        if (isGapless) log.counts[source] = { reached: Math.min(until, nextOffset), until, isInterrupted: nextOffset <= from }
        const next = Math.max(from + 1, nextOffset)
        const countNext = () => countFrom(source, next, until, isGapless && nextOffset > from, 2 * counted >= next - from)
        const goOn = next >= until ? countNext : () => inTurnWithRoom("messaging.backlog-count", countNext, time)
        if (log.arrivals.isFleet) log.arrivals.rest(goOn)
        else time.after(restMs, goOn)
      })
    }
    log.read(source, from, pieceBytesMax, isDense ? everyTopic : isWaitedFor, countPiece, !isDense)
  }
  for (let source = 0; source < log.sourceCount; source++) {
    const [from, until] = [log.start(source), log.dispatched(source)]
    if (until - from <= shortLogOffsetsMax && !routes.hasCrowds) countFrom(source, from, until)
    else time.after(beginningMs, () => countFrom(source, from, until))
  }
}
