/**
 * basic.publish of a whole message: checks what the client may, finds the queues, and keeps the promises of mandatory, confirms and
 * transactions.
 */
import type { Refusal } from "@effectmq/messaging/pipeline/Draft"
import type { PublishTrace } from "@effectmq/messaging/pipeline/MessageTrace"
import type { Pipeline } from "@effectmq/messaging/pipeline/Pipeline"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { withoutMqttOrigin } from "../messages/withoutMqttOrigin.js"
import { readProperties, type ScannedHeader, writeProperties } from "../codec/ContentHeader.js"
import type { PublishHead } from "./codec/PublishReader.js"
import { AmqpError, ReplyCode } from "../codec/ReplyCode.js"
import type { Exchange } from "../exchanges/Exchange.js"
import { mayHaveCopies, RoutedMessage } from "../routing/RoutedMessage.js"
import { divert } from "../routing/passMessage.js"
import { type PublishingConnection, PublishTarget, type RoutingChannel } from "./ChannelConnection.js"
import { noteUnroutableOf } from "../publishing/unroutable.js"
import type { Confirms } from "./Confirms.js"
import { replyAddress } from "../publishing/replies.js"
import {
  awaitSubscribers,
  checkCopies,
  decide,
  exchangeToPublish,
  give,
  learnToPublish,
  pass
} from "../publishing/hostPublish.js"

export interface PublishingChannel extends RoutingChannel {
  readonly replyName: string | undefined
  readonly confirms: Confirms | undefined
  readonly transaction:
    | {
        publish(exchange: Exchange, message: AmqpMessage, hasHeaders: boolean, mandatory: boolean, trace?: PublishTrace): void
        divert(store: () => Promise<unknown>, sizeBytes: number): void
      }
    | undefined
  /** Closes the channel for a publish that fails after its frames were handled. */
  failPublish?(error: AmqpError): void
}

type HeaderFacts = Pick<ScannedHeader, "hasHeaders" | "replyTo" | "userId">

const targetOf = (channel: RoutingChannel, head: PublishHead): PublishTarget => {
  const { connection, host, rights } = channel
  const known = connection.lastTarget
  if (known?.head === head && known.epoch === host.epoch && known.rightsEpoch === connection.rightsEpoch) return known
  if (head.immediate) throw new AmqpError("notImplemented", "immediate=true", "basic.publish")
  const exchange = exchangeToPublish(channel, head.exchange, head.routingKey)
  const limitsKeys = exchange.declaration.type === "topic" && rights.limitsKeys()
  const target = new PublishTarget(head, exchange, host.epoch, connection.rightsEpoch, limitsKeys)
  connection.lastTarget = target
  return target
}

const isIntercepted = (
  { intake }: PublishingConnection,
  pipeline: Pipeline,
  message: AmqpMessage,
  hasHeaders: boolean
): boolean => {
  if (hasHeaders) return pipeline.isActive && pipeline.isActiveFor(message.properties)
  intake.isPipelineIdle ||= !pipeline.isActiveFor(undefined)
  return !intake.isPipelineIdle
}

export const publish = (
  channel: PublishingChannel,
  head: PublishHead,
  sent: AmqpMessage,
  header: HeaderFacts,
  pipeline = channel.connection.context.pipeline
): void => {
  const { connection } = channel
  const given = header.hasHeaders ? withoutMqttOrigin(sent) : sent
  if (channel.rights.learn !== undefined) {
    const learning = learnToPublish(channel, given, header.hasHeaders && mayHaveCopies(given))
    if (learning !== undefined) return publishAfterWait(channel, head, given, header, pipeline, learning)
    connection.lastTarget = undefined
  }
  const { exchange, limitsKeys } = targetOf(channel, head)
  if (header.hasHeaders && mayHaveCopies(given)) checkCopies(channel, given, limitsKeys)
  const wait =
    connection.intake.waitBeforeFirstPublish() ??
    (head.mandatory && connection.intake.isStopping !== true ? awaitSubscribers(channel, exchange, given) : undefined)
  if (wait !== undefined) return publishAfterWait(channel, head, given, header, pipeline, wait)
  if (pipeline?.mayWait === true) return publishWhenDecided(channel, head, given, header, pipeline)
  const overQuota = connection.intake.admitPublish(given.bodySize, given.persistent)
  if (overQuota !== undefined) throw new AmqpError("preconditionFailed", overQuota, "basic.publish")
  const { counters } = connection.context
  counters.published++
  counters.publishedBytes += given.bodyEnd - given.bodyStart
  if (header.userId !== undefined) checkUser(channel, header.userId)
  let { hasHeaders } = header
  let message = header.replyTo === replyAddress ? withReplyName(channel, given) : given
  let trace: PublishTrace | undefined
  if (pipeline !== undefined && isIntercepted(connection, pipeline, message, hasHeaders)) {
    const passed = pass(channel, pipeline, exchange, message)
    if (passed.refusal !== undefined) return refuse(channel, passed.refusal, message.sizeBytes)
    hasHeaders ||= passed.message !== message
    message = passed.message
    trace = passed.trace
  }
  const { transaction, confirms } = channel
  if (transaction !== undefined) {
    transaction.publish(exchange, message, hasHeaders, head.mandatory, trace)
    return
  }
  const tag = confirms === undefined ? 0 : confirms.next()
  if (give(channel, exchange, message, hasHeaders, confirms, tag, trace) > 0) return
  counters.unroutable++
  noteUnroutableOf(connection, exchange.name, message.routingKey)
  if (head.mandatory) returnMessage(channel, message)
  confirms?.settled(tag, head.mandatory || channel.host.router.mayDropUnroutable)
}

const publishWhenDecided = (
  channel: PublishingChannel,
  head: PublishHead,
  given: AmqpMessage,
  { hasHeaders, replyTo, userId }: HeaderFacts,
  pipeline: Pipeline
): void => {
  if (userId !== undefined) checkUser(channel, userId)
  const message = replyTo === replyAddress ? withReplyName(channel, given) : given
  const decided = decide(channel, pipeline, targetOf(channel, head).exchange, message)
  const header = { hasHeaders, replyTo, userId }
  if (!(decided instanceof Promise)) return publish(channel, head, given, header, decided)
  publishLater(channel, head, given, header, decided)
}

const publishAfterWait = (
  channel: PublishingChannel,
  head: PublishHead,
  given: AmqpMessage,
  { hasHeaders, replyTo, userId }: HeaderFacts,
  pipeline: Pipeline | undefined,
  wait: Promise<unknown>
): void =>
  publishLater(
    channel,
    head,
    given,
    { hasHeaders, replyTo, userId },
    wait.then(() => pipeline)
  )

/** The connection handles no further frame meanwhile. */
const publishLater = (
  channel: PublishingChannel,
  head: PublishHead,
  given: AmqpMessage,
  header: HeaderFacts,
  pipeline: Promise<Pipeline | undefined>
): void => {
  channel.connection.intake.awaitInterceptor(pipeline, (late) => {
    try {
      if (!channel.isClosing) publish(channel, head, given, header, late)
    } catch (error) {
      if (!(error instanceof AmqpError) || channel.failPublish === undefined) throw error
      channel.failPublish(error)
    }
  })
}

/** basic.nack where the client waits for confirms. Else it hears of it only by the end of its channel, as it does of missing rights. */
const refuse = (
  { confirms, transaction }: PublishingChannel,
  { code, divert: store, reason, summary }: Refusal,
  sizeBytes: number
): void => {
  if (store !== undefined) {
    return transaction === undefined ? divert(store, confirms, confirms?.next() ?? 0) : transaction.divert(store, sizeBytes)
  }
  if (confirms !== undefined && code !== "denied") return confirms.settled(confirms.next(), false)
  throw new AmqpError(code === "denied" ? "accessRefused" : "preconditionFailed", reason, "basic.publish", summary)
}

/** basic.return, before the ack of that message: clients correlate by it. It does not show BCC. */
export const returnMessage = (channel: RoutingChannel, message: AmqpMessage): void => {
  channel.connection.context.counters.returned++
  const { exchange, routingKey } = message
  channel.send("basic.return", { replyCode: ReplyCode.noRoute, replyText: "NO_ROUTE", exchange, routingKey })
  channel.connection.sendContent(channel.id, new RoutedMessage(message, routingKey).addressed().message)
}

const checkUser = ({ connection }: RoutingChannel, userId: string): void => {
  const { username } = connection
  if (userId === username || connection.opened?.mayImpersonate?.() === true) return
  throw new AmqpError(
    "preconditionFailed",
    `user_id property set to '${userId}' but authenticated user was '${username ?? ""}'`,
    "basic.publish"
  )
}

/** The reply address becomes the one of this channel's consumer. */
const withReplyName = (channel: PublishingChannel, message: AmqpMessage): AmqpMessage => {
  if (channel.replyName === undefined) {
    throw new AmqpError("preconditionFailed", "fast reply consumer does not exist", "basic.publish")
  }
  const properties = writeProperties({ ...readProperties(message.properties), replyTo: channel.replyName })
  return message.withProperties(properties, message.exchange, message.routingKey)
}
