/**
 * Counts that one client can make grow. docs/reference/protocols/amqp.md summarises them.
 */
import type { KeyName } from "@effectmq/schemas/config/Settings"
import { AmqpError } from "./codec/ReplyCode.js"
import type { AmqpOptions } from "./AmqpOptions.js"

/** The limits of a virtual host that are settings. Its durable objects are limited by the metadata. */
export type HostLimits = Pick<AmqpOptions, "argumentBytesMax" | "transientQueuesMax">

export const limits = {
  /** In the headers CC and BCC of one message. */
  copyKeysMax: 1000,
  /** Units of work for matching those against the rules for keys: a million steps of backtracking. */
  copyKeysWorkMax: 250_000,
  /** The defaults of `HostLimits`. */
  transientQueuesMax: 100_000,
  argumentBytesMax: 64 * 1024 * 1024,
  /** A delayed message is stored in one batch. */
  delayedBytesMax: 15 * 1024 * 1024
} as const

/** The limit on the consumers of a connection, and on its links in AMQP 1.0. */
export const consumersMaxOf = (options: AmqpOptions): number => options.consumersPerConnectionMax ?? 20_000

/** The limit on the stream consumers of a connection, and on its links from streams in AMQP 1.0. */
export const streamConsumersMaxOf = (options: AmqpOptions): number => options.streamConsumersPerConnectionMax ?? 1000

/** The limit on the unacknowledged deliveries of a channel, or of a connection of AMQP 1.0. */
export const unacknowledgedMaxOf = (options: AmqpOptions): number => options.unacknowledgedMax ?? 1_000_000

export const tooManyUnacknowledged = "an AMQP client gets no more messages until it acknowledges some: see amqp.unacknowledgedMax"

/** @throws AmqpError 406 where `count` is over the limit */
export const checkLimit = (count: number, max: number, what: string, setting?: KeyName): void => {
  if (count <= max) return
  const advice = setting === undefined ? "" : `: see ${setting}`
  throw new AmqpError("preconditionFailed", `the limit of ${max} ${what} is reached${advice}`)
}
