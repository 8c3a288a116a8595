/**
 * Lists and cancels the messages that wait for one session: first those that it holds in memory, then those in the log. The messages of
 * shared subscriptions wait for their group, and are not among them.
 *
 * The id of a logged message is `<source>-<offset>`, whether it is in flight or not, so it stays the same over a restart.
 */
import type { Message } from "@effectmq/messaging/messages/Message"
import { isTransfer } from "@effectmq/messaging/routing/Transfer"
import { isLogged, isWithheld } from "@effectmq/messaging/subscribers/Match"
import type { LogEntry, Match } from "@effectmq/messaging/subscribers/Subscriber"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import type { WaitingList, WaitingSummary } from "@effectmq/schemas/admin/Messages"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { cancelledMax } from "./core/outbound/CancelledMessages.js"
import { type Delivery, wasSent } from "./core/outbound/Delivery.js"
import { UnloadedMessage } from "./core/outbound/UnloadedMessage.js"
import type { Session } from "./core/Session.js"

export interface WaitingMessage {
  readonly summary: WaitingSummary
  readonly message: Message
  /** Where it is in the log, unless the session holds it in memory. */
  readonly entry: LogEntry | undefined
}

export type CancelResult = "cancelled" | "gone" | "connected" | "too-many"

/** A part of one source of the log. The search goes on at `next`. */
interface Found {
  readonly messages: Array<{ readonly offset: number; readonly summary: WaitingSummary }>
  readonly next: number
}

const pieceBytesMax = 256 * 1024
/** The bytes to read for each offset of a short range. If they are too few, the rest of the range takes more reads. */
const recordBytes = 256

const idsByDelivery = new WeakMap<Delivery, string>()
let numberedCount = 0

/** The time keeps a number that is given again after a restart from naming another message. */
const idOf = (delivery: Delivery): string =>
  delivery.source >= 0 && delivery.group === undefined
    ? `${delivery.source}-${delivery.offset}`
    : idsByDelivery.getOrInsertComputed(delivery, () => `m${Math.floor(delivery.publishedAtMs)}-${++numberedCount}`)

const summaryOf = (id: string, message: Message, qos: number, isSent: boolean): WaitingSummary => ({
  id,
  wasSent: isSent,
  topic: message.topic,
  qos,
  payloadBytes: message instanceof UnloadedMessage ? message.payloadBytes : message.payloadEnd - message.payloadStart,
  publisher: message.publisher,
  publishedAtMs: message.publishedAtMs,
  expiresAtMs: message.expiresAtMs === 0 ? null : message.expiresAtMs
})

export class WaitingMessages {
  constructor(private readonly session: Session) {}

  /** A cursor has the number of held messages that were listed, and then the next offset of each source, with dots between them. */
  list(limit: number, after = "0"): Effect.Effect<WaitingList, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const [heldCount, ...offsets] = after.split(".").map(Number)
      const held = this.held()
      const messages = held.slice(heldCount, heldCount + limit).map(({ summary }) => summary)
      const nextHeld = heldCount + messages.length
      const sources: Array<Found> = []
      for (let source = 0; source < this.session.context.space.log.sourceCount; source++)
        sources.push(yield* this.search(source, offsets[source] ?? 0, limit - messages.length + 1))
      // The sources are merged by time, and each keeps its own order.
      const timeOf = ({ messages: [first] }: Found) => first?.summary.publishedAtMs ?? Number.POSITIVE_INFINITY
      while (messages.length < limit) {
        const oldest = sources.reduce((one, other) => (timeOf(other) < timeOf(one) ? other : one)).messages.shift()
        if (oldest === undefined) break
        messages.push(oldest.summary)
      }
      if (nextHeld >= held.length && sources.every((found) => found.messages.length === 0)) return { messages }
      return { messages, next: [nextHeld, ...sources.map((found) => found.messages[0]?.offset ?? found.next)].join(".") }
    })
  }

  find(id: string): Effect.Effect<WaitingMessage | undefined, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const place = /^(0|[1-9]\d{0,3})-(0|[1-9]\d{0,14})$/.exec(id)
      const entry = place === null ? undefined : yield* this.read(Number(place[1]), Number(place[2]))
      const held = this.held().find(({ summary }) => summary.id === id)
      if (held !== undefined) return { summary: held.summary, message: entry?.message ?? held.message, entry: undefined }
      const summary = entry && this.summaryIfWaiting(entry)
      return entry && summary && { summary, message: entry.message, entry }
    })
  }

  /** Succeeds with `cancelled` once that is durable. The client may have returned since the message was found. */
  cancel({ entry, summary: { id } }: WaitingMessage): Effect.Effect<CancelResult> {
    return Effect.suspend((): Effect.Effect<CancelResult> => {
      const { session } = this
      const { outbound } = session
      if (session.client !== undefined) return Effect.succeed("connected")
      const held = this.held().find(({ summary }) => summary.id === id)
      if (held !== undefined) outbound.discard((delivery) => delivery === held.delivery)
      else if (entry === undefined || this.summaryIfWaiting(entry) === undefined) return Effect.succeed("gone")
      else if ((outbound.cancelled?.count() ?? 0) >= cancelledMax) return Effect.succeed("too-many")
      else outbound.cancel(entry.source, entry.offset)
      return awaitCallback<CancelResult>((resume) => session.whenDurable(() => resume(Effect.succeed("cancelled"))))
    })
  }

  /** A client that has sent PUBREC has its message, so that one does not wait. */
  private held() {
    const { outbound } = this.session
    return [...outbound.inOrder(), ...(outbound.queue?.values() ?? [])].flatMap((delivery) => {
      const { message, qos, state } = delivery
      if (message === undefined || state === "releasing" || state === "released") return []
      return [{ delivery, message, summary: summaryOf(idOf(delivery), message, qos, wasSent(delivery)) }]
    })
  }

  private matchOf(topic: string): Match | undefined {
    const { session } = this
    const { crowd, logged } = session.context.space.routes.logReaders(topic)
    const match = logged.find(({ subscriber }) => subscriber === session) ?? crowd?.matchOf(session)
    return match !== undefined && isLogged(match) ? match : undefined
  }

  /** Undefined unless the session's feed would deliver the entry. */
  private summaryIfWaiting({ message, offset, source }: LogEntry): WaitingSummary | undefined {
    const { context, outbound } = this.session
    if (offset < this.positionOf(source) || outbound.cancelled?.has(source, offset) === true) return undefined
    if (message.destinations?.isCopy === true || isTransfer(message) || message.isExpired(context.nowMs())) return undefined
    const match = this.matchOf(message.topic)
    if (match === undefined || offset < (match.since[source] ?? 0) || isWithheld(match, message)) return undefined
    return summaryOf(`${source}-${offset}`, message, Math.min(message.qos, match.qos), false)
  }

  private positionOf(source: number): number {
    const { context, outbound } = this.session
    return outbound.feed?.safePosition(source) ?? context.space.log.dispatched(source)
  }

  private read(source: number, offset: number): Effect.Effect<LogEntry | undefined, StorageError> {
    const { log } = this.session.context.space
    if (source >= log.sourceCount || offset >= log.dispatched(source)) return Effect.undefined
    let found: LogEntry | undefined
    const pick = (entries: ReadonlyArray<LogEntry>) => void (found = entries.find((entry) => entry.offset === offset))
    return Effect.map(
      log.readOnce(source, offset, 1, () => true, pick, false),
      () => found
    )
  }

  /** Finds the first `count` waiting messages from the offset on, and keeps no payload. It reads only the ranges of the session's backlog. */
  private search(source: number, from: number, count: number): Effect.Effect<Found, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const { context, outbound } = this.session
      const { log } = context.space
      const pause = makePause("mqtt.waiting-messages")
      const messages: Found["messages"] = []
      const end = log.dispatched(source)
      let next = Math.max(from, this.positionOf(source))
      const take = (entries: ReadonlyArray<LogEntry>, nextOffset: number): void => {
        for (const entry of entries) {
          const summary = entry.offset < end ? this.summaryIfWaiting(entry) : undefined
          if (summary === undefined || messages.push({ offset: entry.offset, summary }) < count) continue
          next = entry.offset + 1
          return
        }
        next = Math.min(end, Math.max(next + 1, nextOffset))
      }
      const ranges = outbound.feed?.ranges(source, Number.POSITIVE_INFINITY, end) ?? []
      const wants = (topic: string) => this.matchOf(topic) !== undefined
      for (let at = 0; at < ranges.length && messages.length < count; at += 2) {
        const rangeEnd = ranges[at + 1]
        next = Math.max(next, ranges[at])
        while (next < rangeEnd && messages.length < count) {
          const bytesMax = Math.min(pieceBytesMax, (rangeEnd - next) * recordBytes)
          // A search by key would look far beyond a short range.
          yield* log.readOnce(source, next, bytesMax, wants, take, bytesMax === pieceBytesMax, () => rangeEnd)
          yield* pause
        }
      }
      return { messages, next: messages.length < count ? Math.max(next, end) : next }
    })
  }
}
