/**
 * Counts that one client can make grow. docs/reference/protocols/amqp.md lists them.
 */
import { AmqpError } from "../codec/ReplyCode.js"

export const limits = {
  /** In the headers CC and BCC of one message. */
  copyKeysMax: 1000,
  /** Units of work for matching those against the rules for keys: a million steps of backtracking. */
  copyKeysWorkMax: 250_000,
  consumersPerConnectionMax: 20_000,
  /** Each holds what it has read ahead. */
  streamConsumersPerConnectionMax: 1000,
  /** Of a virtual host. Durable objects count, but only the metadata's limit refuses them. */
  queuesMax: 100_000,
  exchangesMax: 100_000,
  bindingsMax: 500_000,
  /** Of the arguments of all its queues, exchanges and bindings, in memory. */
  argumentBytesMax: 64 * 1024 * 1024,
  /** A delayed message is stored in one batch. */
  delayedBytesMax: 15 * 1024 * 1024
} as const

/** @throws AmqpError 406 where `count` is over the limit */
export const checkLimit = (count: number, max: number, what: string): void => {
  if (count > max) throw new AmqpError("preconditionFailed", `the limit of ${max} ${what} is reached`)
}
