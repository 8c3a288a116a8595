/**
 * Routes, heartbeats and the settings of clients.
 *
 * A topic has one queue here, at the endpoints that the client has named: the broker chooses partitions, as Apache's proxy does.
 */
import { pollMsMax } from "../consumers/Consumers.js"
import { unpackRecord } from "@effectmq/topics/LogRecord"
import * as Effect from "effect/Effect"
import { messageType, toGrpc } from "../codec/GrpcMessage.js"
import { type GrpcRequest, timeOf } from "../codec/Protobuf.js"
import { bodyBytesMax, fromRecord } from "../core/Message.js"
import { brokerName, clientName, storedName } from "../core/names.js"
import { refuse } from "../core/Refusal.js"
import { type Exchange, type Method, ok } from "./Method.js"

const readAndWrite = 4
const backoff = (initialMs: number, maxMs: number, multiplier: number) => ({
  initial: timeOf(initialMs),
  max: timeOf(maxMs),
  multiplier
})
const sendRetries = { maxAttempts: 3, exponentialBackoff: backoff(10, 1000, 2) }
const consumeBackoff = backoff(1000, 2 * 3600 * 1000, 3)

const queueOf = ({ endpoints, topic }: GrpcRequest) => ({
  topic,
  permission: readAndWrite,
  broker: { name: brokerName, endpoints: endpoints ?? refuse("invalid", "the request names no endpoints") },
  acceptMessageTypes: Object.values(messageType)
})

export const join = ({ broker, client }: Exchange, group: string) =>
  client.join(group) ? Effect.asVoid(broker.members.clientIds(client.tenant, group)) : Effect.void

export const QueryRoute: Method = (request, { broker, client }) =>
  Effect.as(broker.topics.locate(client, request.topic?.name ?? ""), { messageQueues: [queueOf(request)] })

export const QueryAssignment: Method = (request, { broker, client }) => {
  client.group(request.group?.name ?? "")
  broker.topics.readable(client, request.topic?.name ?? "")
  return Effect.succeed({ assignments: [{ messageQueue: queueOf(request) }] })
}

export const Heartbeat: Method = ({ group }, exchange) => Effect.as(group?.name ? join(exchange, group.name) : Effect.void, {})

export const NotifyClientTermination: Method = (_, exchange) =>
  Effect.sync(() => {
    exchange.logOut()
    return {}
  })

/** Runs for each command of the stream, which stays open for check-backs. */
export const Telemetry: Method = ({ settings }, exchange) => {
  if (settings === undefined) return Effect.succeed(undefined)
  const { broker, client } = exchange
  const { clientType, publishing, subscription } = settings
  if (publishing !== undefined) {
    for (const { name = "" } of publishing.topics) client.produces("topic", storedName(name))
    client.ask = ({ id, record, topic }) => {
      const message = toGrpc(clientName(topic), fromRecord(unpackRecord(record)), { messageType: messageType.transaction })
      if (!exchange.send({ status: ok, recovery: { message, transactionId: id } })) client.ask = undefined
    }
    return Effect.succeed({
      settings: { clientType, backoffPolicy: sendRetries, publishing: { ...publishing, maxBodySize: bodyBytesMax } }
    })
  }
  const group = subscription?.group?.name ?? refuse("invalid", "the settings are neither a producer's nor a consumer's")
  const { deliveryCountMax, isOrdered } = broker.rules.policyOf(client.tenant, group)
  return Effect.as(join(exchange, group), {
    settings: {
      clientType,
      backoffPolicy: { maxAttempts: deliveryCountMax, exponentialBackoff: consumeBackoff },
      subscription: { ...subscription, fifo: isOrdered, receiveBatchSize: 32, longPollingTimeout: timeOf(pollMsMax) }
    }
  })
}
