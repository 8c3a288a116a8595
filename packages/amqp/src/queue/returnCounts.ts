/**
 * Which returns of a message count towards the delivery limit of a quorum queue. Failures always count. As in RabbitMQ 4.2, so does every
 * other way in which a client gives a message back, or a consumer that closes cleanly would get a poison message for ever.
 */
import type { Queue } from "@effectmq/queues/Queue"
import type { FieldTable } from "../codec/FieldTable.js"
import type { AmqpOptions } from "../AmqpOptions.js"

export interface ReturningConnection {
  readonly context: { readonly options: Pick<AmqpOptions, "nackCounts"> }
  /** A shutdown, a failover or an operator has ended the connection, which says nothing about the messages that it held. */
  readonly isForcedOut?: boolean
  readonly clientProperties?: FieldTable
}

/** A client with this property retries messages by itself, and wants only failures counted. */
const failuresOnlyProperty = "effectmq_counts_failures_only"

/** For the messages that a channel, session or link holds when it ends without a failure. */
export const countsClose = ({ clientProperties, context, isForcedOut }: ReturningConnection, queue: Queue): boolean =>
  queue.kind === "quorum" &&
  context.options.nackCounts === true &&
  isForcedOut !== true &&
  clientProperties?.get(failuresOnlyProperty)?.value !== true

/** For basic.nack and basic.recover. The `x-delayed-retry-type` of a queue may tell these from failures, and then they stay apart. */
export const countsRequeue = (connection: ReturningConnection, queue: Queue): boolean =>
  countsClose(connection, queue) && (queue.settings.retryDelay?.after ?? "all") === "all"
