/**
 * Counts, after a restart, what waits in the log for subscribers: one pass over each source for all of them, a piece at a time, beside other
 * work. The feeds learn from it where their entries are. A subscriber that returns before it is done uses the index of the tail, or else gets the
 * rest of its backlog as the pass finds it (`CountProgress`), and the pass then does not rest. The pass leaves out the part of the log whose backlogs were stored.
 */
import { inTurnWithRoom } from "@effectmq/runtime/scheduler/turns"
import { isWithheld } from "../subscribers/Match.js"
import type { RouteTable } from "../routing/core/RouteTable.js"
import { isTransfer } from "../routing/Transfer.js"
import { CrowdPass, deliverIfDue } from "../delivery/CrowdPass.js"
import type { MessageLog, ReadCallback } from "./MessageLog.js"
import type { LogEntry, Match } from "../subscribers/Subscriber.js"
import type { Time } from "@effectmq/runtime/clock/Time"

const pieceBytesMax = 128 * 1024
/** Between two pieces: clients that are there come first. */
const restMs = 2
/** The count of a longer log, or for a crowd, waits this long unless a client needs it. It would otherwise slow the opening of the listeners. */
const shortLogOffsetsMax = 10_000
const beginningMs = 250

/** Counting an entry for this many subscribers takes about as long as searching one offset. */
const deliveriesPerOffset = 16

/** A stretch remembers this many short topics that no subscriber waits for, because matching them again would be half of its cost. */
const ignoredTopicsMax = 32_768
const ignoredTopicLengthMax = 128

const everyTopic = (): boolean => true

/** Whether one of the subscribers has yet to read something before the offset. */
const isAnyBefore = (matches: ReadonlyArray<Match>, source: number, offset: number): boolean => {
  for (const { subscriber } of matches) if ((subscriber.logPosition?.(source) ?? 0) < offset) return true
  return false
}

/** A part of the log, and the topics that are looked for in it. */
interface Stretch {
  readonly end: number
  readonly isWaitedFor: (topic: string) => boolean
}

/**
 * The next stretch ignores the subscribers that are past its end, and it ends before the log does. A busy subscriber is usually a little
 * behind the end of the log, and the messages that it has already got would otherwise all be decoded.
 */
const stretchFrom = (routes: RouteTable, source: number, from: number, until: number): Stretch => {
  const end = until - from <= shortLogOffsetsMax ? until : until - Math.floor((until - from) / 8)
  const ignoredTopics = new Set<string>()
  const isWaitedFor = (topic: string): boolean => {
    if (ignoredTopics.has(topic)) return false
    const { crowd, logged } = routes.logReaders(topic)
    if ((crowd !== undefined && crowd.loggedCount > 0) || isAnyBefore(logged, source, end)) return true
    if (ignoredTopics.size < ignoredTopicsMax && topic.length <= ignoredTopicLengthMax) ignoredTopics.add(topic)
    return false
  }
  return { end, isWaitedFor }
}

export const countBacklog = (routes: RouteTable, log: MessageLog, time: Time): void => {
  const countFor = (entry: LogEntry, match: Match): void => {
    log.isCounting = true
    deliverIfDue(entry, match)
    log.isCounting = false
  }
  /** Counts the entries from the index `first` on, in their order. `done` gets the number of those that a subscriber may have missed. */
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
      if (pass === undefined && !isAnyBefore(logged, entry.source, entry.offset + 1)) continue
      counted++
      const receiverCount = logged.length + (crowd?.loggedCount ?? 0)
      if (receiverCount >= deliveriesPerOffset)
        log.counts[entry.source].addSpareOffsets(Math.floor(receiverCount / deliveriesPerOffset))
      for (const match of logged) if (!isWithheld(match, entry.message)) countFor(entry, match)
    }
    if (pass === undefined) done(counted)
    else pass.run(log.crowdSlices, () => time.after(restMs, () => count(entries, at, counted, done)))
  }
  /** Among a million subscriptions, finding a topic costs more than decoding its message. So a dense part of the log is read unfiltered. */
  const countFrom = (source: number, from: number, until: number, isDense = false, previous?: Stretch): void => {
    if (from >= until) return
    const progress = log.counts[source]
    const stretch = previous !== undefined && from < previous.end ? previous : stretchFrom(routes, source, from, until)
    const countPiece: ReadCallback = (entries, nextOffset) => {
      const wanted = entries.filter(({ message }) => message.destinations?.isCopy !== true && !isTransfer(message))
      count(wanted, 0, 0, (counted) => {
        // Feeds pass over what was counted. A read that makes no progress leaves an offset out, so they must read from there on.
        if (nextOffset > from) progress.advance(nextOffset)
        else progress.interrupt()
        const next = Math.max(from + 1, nextOffset)
        if (next >= until) return
        const countNext = () => countFrom(source, next, until, 2 * counted >= next - from, stretch)
        const goOn = () => inTurnWithRoom("messaging.backlog-count", countNext, time)
        if (progress.isAwaited) log.arrivals.restBriefly(goOn)
        else if (log.arrivals.isFleet) log.arrivals.rest(goOn)
        else time.after(restMs, goOn)
      })
    }
    log.read(source, from, pieceBytesMax, isDense ? everyTopic : stretch.isWaitedFor, countPiece, !isDense, () => stretch.end)
  }
  const countLater = (source: number, from: number, until: number): void => {
    let hasStarted = false
    const start = () => {
      if (hasStarted) return
      hasStarted = true
      countFrom(source, from, until)
    }
    time.after(beginningMs, start)
    log.counts[source].onAwaited = () => time.after(restMs, start)
  }
  for (let source = 0; source < log.sourceCount; source++) {
    const [from, until] = [Math.max(log.start(source), log.counts[source].storedEnd), log.dispatched(source)]
    log.counts[source].begin(from, until)
    const isShort = until - from <= shortLogOffsetsMax && !routes.hasCrowds
    if (isShort || log.counts[source].isAwaited) countFrom(source, from, until)
    else countLater(source, from, until)
  }
}
