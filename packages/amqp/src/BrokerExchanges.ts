/**
 * The virtual hosts of this node for the broker's own publishers and consumers: rules, shovels and dead letters of schemas.
 */
import { isSourceId } from "@effectmq/eventsource/deduplication/SourceId"
import {
  BrokerPublisher,
  type Content,
  type ExchangeDestination,
  type Exchanges,
  type PublishDone,
  type QueueConsumer,
  type Sender,
  settleRefusal,
  unavailable,
  writeFailed
} from "@effectmq/messaging/publisher/BrokerPublisher"
import type { Delivery } from "@effectmq/queues/Queue"
import { mayPrefetch } from "@effectmq/runtime/memory/mayPrefetch"
import { Allowance } from "@effectmq/runtime/memory/Allowance"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { binderOf } from "./topology/Binders.js"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Option from "effect/Option"
import { type AmqpMessage, framedMessage } from "./messages/AmqpMessage.js"
import type { AmqpServerService } from "./AmqpServer.js"
import { readProperties, writeProperties } from "./codec/ContentHeader.js"
import { emptyTable } from "./codec/FieldTable.js"
import { AmqpError, ReplyCode } from "./codec/ReplyCode.js"
import type { VirtualHost } from "./hosts/VirtualHost.js"
import { nameRights } from "./access/NameRights.js"
import { as091 } from "./messages/Formats.js"
import { dependsOnUnknownSubscribers } from "./publishing/hostPublish.js"
import { denialOf, passOwn } from "./publishing/ownPublish.js"
import { fromPlain, toPlain } from "./messages/PlainProperties.js"
import { withoutMqttOrigin } from "./messages/withoutMqttOrigin.js"
import { fromHeaders, toHeaders } from "./messages/PropertyHeaders.js"
import { noteUnroutable } from "./publishing/unroutable.js"

type Context = AmqpServerService["operatorAccess"]["context"]

const empty = Buffer.alloc(0)
const nobody = {}
const homeCheckMs = 1000

const messageOf = ({ exchange, routingKey }: ExchangeDestination, content: Content, nowMs: number): AmqpMessage => {
  if (Buffer.byteLength(routingKey) > 255) throw new Error("a routing key has at most 255 bytes")
  const { amqp, headers, isDurable, payload = empty } = content
  const properties = amqp === undefined ? { ...fromHeaders(headers), deliveryMode: isDurable ? 2 : 1 } : fromPlain(amqp)
  const facts = {
    persistent: properties.deliveryMode === 2,
    priority: properties.priority ?? -1,
    expirationMs: /^\d{1,15}$/.test(properties.expiration ?? "") ? Number(properties.expiration) : -1,
    publishedAtMs: nowMs
  }
  return withoutMqttOrigin(framedMessage(exchange, routingKey, writeProperties(properties), payload, facts, Buffer.allocUnsafe))
}

/** @throws where the message is not valid, or the exchange or queue is missing */
const publish = (
  host: VirtualHost,
  context: Context,
  sender: Sender,
  destination: ExchangeDestination,
  content: Content,
  done: PublishDone
): void => {
  const given = messageOf(destination, content, context.nowMs())
  const { sourceId } = content
  const { clientId, permissions, tenant, user } = sender
  const exchange = host.exchangeNamed(given.exchange)
  const rights =
    permissions &&
    nameRights(
      permissions,
      (topic) => host.rewritten(topic),
      () => binderOf(user, clientId)
    )
  const own = { host, context, rights, exchange, message: given, tenant, clientId, user }
  const denial = denialOf(own)
  if (denial !== undefined) return done(denial)
  const blocked = context.blockedBy(tenant)
  if (blocked !== undefined) return done(unavailable(`the node is ${blocked}`))
  if (destination.isMandatory === true && dependsOnUnknownSubscribers(host, exchange, given))
    return done(unavailable("the MQTT subscribers of the topic are not known yet"))
  const { message = given, refusal, trace } = (sender.skipsInterceptors === true ? undefined : passOwn(own)) ?? {}
  if (refusal !== undefined) return settleRefusal(refusal, done)
  trace?.end(undefined)
  if (exchange.name === "") host.queueNamed(message.routingKey, nobody)
  if (isSourceId(sourceId)) message.sourceId = sourceId
  const settled = (_: number, accepted: boolean, isByRule?: boolean) =>
    done(accepted ? undefined : writeFailed("a queue refused the message", { isOutcomeUnknown: isByRule !== true }))
  if (host.router.publish(exchange, message, true, { settled }, 0, rights) > 0) return
  noteUnroutable(context, own, exchange.name, message.routingKey)
  context.counters.unroutable++
  if (destination.isMandatory !== true || !host.router.mayDropUnroutable) return settled(0, host.router.mayDropUnroutable)
  context.counters.returned++
  done({ code: "invalid", reason: "no queue takes the message" })
}

/** Answers how to cancel. @throws where the queue cannot be consumed */
const consume = (host: VirtualHost, name: string, consumer: QueueConsumer, share: Allowance): (() => void) => {
  const { queue } = host.queueNamed(name, nobody)
  if (queue.kind === "stream") throw new Error(`queue '${name}' is a stream: read its topic`)
  const held = new Set<Delivery>()
  const taken = new Allowance(() => share.bytesMax)
  const resume = (): void => subscription?.resume()
  const deliver = (queued: AmqpMessage, _: boolean, given: Delivery | undefined) => {
    const message = as091(queued)
    const delivery = given as Delivery
    const { bodyEnd, bodyStart, bytes, exchange, persistent, routingKey } = message
    const properties = readProperties(message.properties)
    const payload = bytes.subarray(bodyStart, bodyEnd)
    const content = { payload, headers: toHeaders(properties), isDurable: persistent, amqp: toPlain(properties) }
    held.add(delivery)
    const sizeBytes = payload.length + message.properties.length
    taken.take(sizeBytes)
    const acknowledge = () => {
      if (!held.delete(delivery)) return
      queue.ack(delivery)
      taken.release(sizeBytes)
    }
    consumer.deliver({ exchange, routingKey, content, acknowledge })
  }
  const subscription = queue.consume(
    {
      hasRoom: () => mayPrefetch(taken, held.size, resume),
      deliver,
      cancelled: (reason) => consumer.ended(`queue '${name}' ended the consumer: ${reason}`)
    },
    { noAck: false, exclusive: false, prefetch: consumer.prefetch, priority: 0 }
  )
  if (subscription === undefined) throw new Error(`queue '${name}' is in exclusive use`)
  return () => {
    subscription.cancel()
    for (const delivery of held) queue.release(delivery, false)
    held.clear()
  }
}

/** Until the scope closes. A composition without a `BrokerPublisher` is offered nothing. */
export const offerExchanges = ({ home, hosts, operatorAccess }: AmqpServerService) =>
  Effect.gen(function* () {
    const publisher = Option.getOrUndefined(yield* Effect.serviceOption(BrokerPublisher))
    if (publisher === undefined) return
    const { context } = operatorAccess
    const { prefetch } = (yield* MemoryBudget).of
    const run = yield* FiberSet.makeRuntime<never>()
    const withHost = (tenant: string, failed: PublishDone, use: (host: VirtualHost) => void): void => {
      const attempt = (host: VirtualHost | undefined) => {
        if (host === undefined) return failed(unavailable("the virtual host is not on this node now"))
        try {
          use(host)
        } catch (error) {
          const isMissing = error instanceof AmqpError && error.code === ReplyCode.notFound
          failed({ code: isMissing ? "missing" : "invalid", reason: (error as Error).message })
        }
      }
      const host = hosts.get(tenant)
      if (host?.isRestoring === false || home(tenant).is !== "here") attempt(host)
      else run(Effect.map(hosts.open(tenant), () => attempt(hosts.get(tenant))))
    }
    const exchanges: Exchanges = {
      publish: (sender, destination, content, done) =>
        withHost(sender.tenant, done, (host) => publish(host, context, sender, destination, content, done)),
      consume: (tenant, queue, consumer) => {
        let isCancelled = false
        let cancel = () => {}
        withHost(
          tenant,
          (failure) => consumer.ended(failure?.reason ?? ""),
          (host) => {
            if (isCancelled) return
            const stop = consume(host, queue, consumer, prefetch)
            const timer = setInterval(
              () => hosts.get(tenant) === host || consumer.ended("the virtual host has moved"),
              homeCheckMs
            )
            cancel = () => {
              clearInterval(timer)
              stop()
            }
          }
        )
        return () => {
          isCancelled = true
          cancel()
        }
      },
      declare: (tenant, name, done) =>
        withHost(tenant, done, (host) => {
          if (host.topology.queue(name) !== undefined) return done(undefined)
          const definition = host.withDefaultType({ name, durable: true, autoDelete: false, arguments: emptyTable })
          host.declareQueue(definition, undefined, nobody, (error) => done(error && unavailable(error.message)))
        })
    }
    const offer = (offered: Exchanges | undefined) => Effect.sync(() => Object.assign(publisher, { exchanges: offered }))
    yield* Effect.acquireRelease(offer(exchanges), () => offer(undefined))
  })
