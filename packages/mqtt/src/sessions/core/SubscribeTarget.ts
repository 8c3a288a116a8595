/**
 * A subscription as a client asks for it [MQTT5 3.8.3].
 */
import type { QoS } from "@effectmq/messaging/messages/Message"

export interface SubscribeOptions {
  readonly qos: QoS
  readonly noLocal: boolean
  readonly retainAsPublished: boolean
  readonly retainHandling: 0 | 1 | 2
  readonly subscriptionId: number | undefined
}

/** A filter as a client writes it, taken apart. */
export interface SubscribeTarget {
  /** As written, with its prefix. */
  readonly text: string
  readonly filter: string
  readonly group: string | undefined
}

/** The filter that a text names: what stands behind `$share/<group>/` or `$exclusive/`. */
export const withoutPrefix = (text: string): string =>
  text.startsWith("$share/") ? text.slice(text.indexOf("/", 7) + 1) : isExclusive(text) ? text.slice(11) : text

export const isExclusive = (text: string): boolean => text.startsWith("$exclusive/")
