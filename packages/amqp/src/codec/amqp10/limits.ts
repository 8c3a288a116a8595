/**
 * What one client of AMQP 1.0 can make grow. docs/reference/protocols/amqp-1.0.md summarises these.
 */
import type { KeyName } from "@effectmq/schemas/config/Settings"
import { Amqp10Error } from "./Amqp10Error.js"

export const limits = {
  /** Given to a sender at a time. It gets more while at most as many of its messages wait for their outcome. */
  credit: 1024,
  /** Transfer frames that a session may send ahead. */
  sessionWindow: 16_384,
  /** Of a message's sections other than the body. */
  sectionBytesMax: 256 * 1024,
  /** The defaults of these two `AmqpOptions`. */
  waitingRepliesMax: 1000,
  transactionsPerConnectionMax: 10_000,
  /** Of a request to the management node or the transaction coordinator. */
  requestBytesMax: 128 * 1024,
  /** Taken during an alarm on credit that was given before it; then the socket is not read. */
  alarmBytesMax: 1024 * 1024,
  /** The shortest idle time-out that a client may ask the broker to keep. */
  idleTimeoutMsMin: 1000
} as const

/** @throws Amqp10Error where `count` is over the limit */
export const checkLimit = (count: number, max: number, what: string, setting?: KeyName): void => {
  if (count <= max) return
  const advice = setting === undefined ? "" : `: see ${setting}`
  throw new Amqp10Error("amqp:resource-limit-exceeded", `the limit of ${max} ${what} is reached${advice}`)
}
