/**
 * Delays jobs on a broker that has no delayed exchange, such as RabbitMQ without its plugin. A job waits in a queue without consumers until it
 * expires, and the broker then dead-letters it to the work queue.
 *
 * A message expires only at the head of its queue, so each queue takes a narrow range of delays. A job is never early, and is held up by other
 * jobs for at most a quarter of its delay, or 128 ms. The longest delay needs 101 queues, and each is declared when it is first used.
 */
import type { Channel } from "amqplib"

const shortestRangeMs = 128
const rangesPerDoubling = 4

/** Whether an error is the broker's answer to the declaration of a delayed exchange that it does not know. */
export const isUnknownExchangeType = (error: unknown): boolean =>
  error instanceof Error && /(unknown|invalid) exchange type 'x-delayed-message'/.test(error.message)

/** The queue is named after the longest delay that it takes. */
export const delayQueueOf = (name: string, delayMs: number): string => {
  const stepMs = 2 ** Math.floor(Math.log2(delayMs)) / rangesPerDoubling
  return `${name}.delayed.${Math.max(shortestRangeMs, Math.ceil(delayMs / stepMs) * stepMs)}`
}

/** The arguments of a quorum queue that keeps each dead letter until the target queue has confirmed it. */
export const deadLetteringTo = (target: string) => ({
  "x-queue-type": "quorum",
  "x-dead-letter-exchange": "",
  "x-dead-letter-routing-key": target,
  "x-dead-letter-strategy": "at-least-once",
  "x-overflow": "reject-publish"
})

export const declareDelayQueue = (channel: Channel, name: string, delayMs: number): Promise<unknown> =>
  channel.assertQueue(delayQueueOf(name, delayMs), { arguments: deadLetteringTo(name) })
