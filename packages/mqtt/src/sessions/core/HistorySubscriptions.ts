/**
 * Subscriptions to `$replay/<time>/<filter>`. They read a bound topic from that time on, and end with their connection.
 */
import type { QoS } from "@effectmq/messaging/messages/Message"
import type { RunningReplay } from "@effectmq/messaging/bound/TopicReplays"
import type { ReplayRequest } from "@effectmq/messaging/bound/TopicReplay"

export const replayPrefix = "$replay/"

export const historySubscriptionsMax = 16

/** The time is in milliseconds since 1970, or in UTC as in `2026-01-31T09:00:00Z`. Returns undefined if it is neither. */
export const parseReplay = (text: string): Pick<ReplayRequest, "filter" | "sinceMs"> | undefined => {
  const [, time = "", filter] = /^\$replay\/(\d{1,15}|\d{4}-\d\d-\d\d(?:T[\d:.]+Z)?)\/(.+)$/s.exec(text) ?? []
  const sinceMs = /^\d+$/.test(time) ? Number(time) : Date.parse(time)
  return Number.isNaN(sinceMs) ? undefined : { filter, sinceMs }
}

/** A record does not say whether it was delivered before, so QoS 2 cannot be promised. */
export const replayQosOf = (asked: QoS): QoS => (asked === 2 ? 1 : asked)

/** A granted subscription. It travels as JSON when its session moves, and then has `from`. */
export interface HistorySubscription extends Pick<ReplayRequest, "filter" | "sinceMs" | "from"> {
  /** The filter as the client wrote it. */
  readonly text: string
  readonly qos: QoS
  readonly noLocal: boolean
  readonly subscriptionId: number | undefined
}

export class HistorySubscriptions {
  private readonly subscriptionsByText = new Map<string, HistorySubscription>()
  private readonly replaysByText = new Map<string, RunningReplay>()

  get size(): number {
    return this.replaysByText.size
  }

  add(text: string, replay: RunningReplay, subscription?: HistorySubscription): void {
    this.replaysByText.set(text, replay)
    if (subscription !== undefined) this.subscriptionsByText.set(text, subscription)
  }

  /** The subscriptions with their current positions. */
  snapshot(): Array<HistorySubscription> {
    return Array.from(this.subscriptionsByText, ([text, one]) => ({ ...one, from: this.replaysByText.get(text)?.position?.() }))
  }

  /** Returns whether there was such a subscription. */
  remove(text: string): boolean {
    this.replaysByText.get(text)?.stop()
    this.subscriptionsByText.delete(text)
    return this.replaysByText.delete(text)
  }

  pump(): void {
    for (const replay of this.replaysByText.values()) replay.pump()
  }

  /** Ends the connection if one of the topics may no longer be read. */
  check(): void {
    for (const replay of this.replaysByText.values()) replay.check()
  }

  stop(): void {
    for (const text of this.replaysByText.keys()) this.remove(text)
  }
}
