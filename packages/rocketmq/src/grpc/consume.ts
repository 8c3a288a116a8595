/**
 * Simple and push consumers: both lease single messages, and settle them by their receipt handles.
 */
import { pollMsMax } from "../consumers/Consumers.js"
import { unpackRecord } from "@effectmq/topics/LogRecord"
import { mayReadTopic } from "@effectmq/messaging/topics/TopicRights"
import { type CallOf, placeOf, type Receipt } from "@effectmq/schemas/rpc/ConsumerRpcs"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import * as Effect from "effect/Effect"
import { toGrpc } from "../codec/GrpcMessage.js"
import { type GrpcRequest, msOf, timeOf } from "../codec/Protobuf.js"
import { filterText } from "../core/Filter.js"
import { fromRecord, identified } from "../core/Message.js"
import { Refusal, refuse } from "../core/Refusal.js"
import { type Exchange, type Method, ok, statusOf } from "./Method.js"
import { join } from "./session.js"

const sqlFilter = 2
const messagesMax = 1024
const invisibleMsMax = 12 * 3600 * 1000
/** What a push consumer has received returns after this, or when it leaves. */
const pushLeaseMs = 15 * 60 * 1000
const noMessage = { code: 40401, message: "no new message" }
const multipleResults = { code: 30000, message: "some receipt handles are not valid" }
const staleReceipt = new Refusal("receipt", "the receipt handle has expired")

const handleOf = ({ deliveryCount, life, offset, partition }: Receipt) => `${life}.${partition}.${offset}.${deliveryCount}`

const receiptOf = (handle = ""): Receipt => {
  if (!/^\d{1,15}(\.\d{1,15}){3}$/.test(handle)) refuse("receipt", `invalid receipt handle "${handle}"`)
  const [life, partition, offset, deliveryCount] = handle.split(".").map(Number) as [number, number, number, number]
  return { life, partition, offset, deliveryCount }
}

const invisibleMsOf = ({ invisibleDuration }: GrpcRequest, msMin: number): number => {
  const ms = msOf(invisibleDuration)
  return ms >= msMin && ms <= invisibleMsMax
    ? ms
    : refuse("invisibleTime", `the invisible time must be from ${msMin} ms to 12 hours`)
}

const subscriptionOf = ({ broker, client }: Exchange, group = "", name = "") => {
  const topic = broker.topics.readable(client, name)
  // These consumers have no retry topic, so the right to a group does not open one.
  if (!mayReadTopic(client.permissions, topic)) refuse("denied", `no right to read the topic ${topic.name}`)
  return { ...placeOf(topic, 0), group: client.group(group) }
}

export const ReceiveMessage: Method = (request, exchange) =>
  Effect.gen(function* () {
    const { broker, client } = exchange
    const { autoRenew = false, batchSize = 0, filterExpression } = request
    const name = request.messageQueue?.topic?.name ?? ""
    const subscription = subscriptionOf(exchange, request.group?.name, name)
    const filter = filterText(filterExpression?.type === sqlFilter ? "SQL92" : "TAG", filterExpression?.expression ?? "")
    const leaseMs = autoRenew ? pushLeaseMs : invisibleMsOf(request, 1)
    if (batchSize < 1) refuse("invalid", "the batch size must be at least 1")
    yield* join(exchange, subscription.group)
    const deliveries = yield* broker.consumers.Receive({
      ...subscription,
      filter,
      countMax: Math.min(batchSize, messagesMax),
      leaseMs,
      holder: autoRenew ? client.clientId : "",
      waitMs: Math.max(0, Math.min(pollMsMax, msOf(request.longPollingTimeout)))
    })
    if (deliveries.length === 0) return { status: noMessage }
    const giveBack = Effect.suspend(() =>
      broker.consumers.Settle({
        ...subscription,
        receipts: deliveries.map(({ receipt }) => receipt),
        outcome: "extend",
        leaseMs: 0
      })
    )
    // Rights may have changed while it waited.
    const isAllowed = Effect.sync(() => subscriptionOf(exchange, subscription.group, name))
    yield* Effect.onError(isAllowed, () => Effect.ignore(giveBack))
    let isSent = !client.isClosed && exchange.send({ status: ok })
    for (const { receipt, record: packed } of deliveries) {
      const { deliveryCount: deliveryAttempt, offset: queueOffset, partition: queueId } = receipt
      const record = unpackRecord(packed)
      const message = identified(fromRecord(record), subscription.topicId, queueId, queueOffset)
      const times = { storeTimestamp: timeOf(Math.max(0, record.timestampMs)), invisibleDuration: timeOf(leaseMs) }
      const more = { receiptHandle: handleOf(receipt), queueId, queueOffset, deliveryAttempt, ...times }
      isSent &&= exchange.send({ message: toGrpc(name, message, more) })
      if (isSent) client.login.account.sent(1, message.body.length)
    }
    if (isSent && exchange.send({ deliveryTimestamp: timeOf(agreedNowMs()) })) broker.delivered.value += deliveries.length
    else yield* giveBack
    return undefined
  })

const settle = (
  { group, topic }: GrpcRequest,
  exchange: Exchange,
  handles: ReadonlyArray<string | undefined>,
  outcome: CallOf<"Settle">["outcome"],
  leaseMs = 0
) => {
  if (handles.length > messagesMax) refuse("invalid", `a request settles at most ${messagesMax} messages`)
  const receipts = handles.map(receiptOf)
  return exchange.broker.consumers.Settle({ ...subscriptionOf(exchange, group?.name, topic?.name), receipts, outcome, leaseMs })
}

const settleOne = (request: GrpcRequest, exchange: Exchange, outcome: "extend" | "reject", leaseMs?: number) =>
  Effect.flatMap(settle(request, exchange, [request.receiptHandle], outcome, leaseMs), ([wasLeased]) =>
    wasLeased ? Effect.succeed({ receiptHandle: request.receiptHandle }) : Effect.fail(staleReceipt)
  )

export const AckMessage: Method = (request, exchange) => {
  const { entries = [] } = request
  const handles = entries.map(({ receiptHandle }) => receiptHandle)
  return Effect.flatMap(settle(request, exchange, handles, "accept"), (results) =>
    results.includes(false) && !results.includes(true)
      ? Effect.fail(staleReceipt)
      : Effect.succeed({
          status: results.includes(false) ? multipleResults : ok,
          entries: entries.map((entry, index) => ({ ...entry, status: results[index] ? ok : statusOf(staleReceipt) }))
        })
  )
}

export const ChangeInvisibleDuration: Method = (request, exchange) =>
  settleOne(request, exchange, "extend", invisibleMsOf(request, 0))

export const ForwardMessageToDeadLetterQueue: Method = (request, exchange) => settleOne(request, exchange, "reject")
