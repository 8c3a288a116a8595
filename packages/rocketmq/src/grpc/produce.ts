/**
 * Sending and transactions.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { keyPartition } from "@effectmq/topics/keyPartition"
import * as Effect from "effect/Effect"
import { allFromGrpc } from "../codec/GrpcMessage.js"
import { Refusal, refuse } from "../core/Refusal.js"
import { recallHandleOf, type Sent } from "../broker/Sender.js"
import { type Method, ok } from "./Method.js"

const resolution = { commit: 1, rollback: 2 } as const

let turn = 0

export const SendMessage: Method = ({ messages: given = [] }, { broker, client }) => {
  const name = given[0]?.topic?.name ?? ""
  const topic = broker.topics.writable(client, name)
  const messages = allFromGrpc(given)
  for (const message of messages) broker.topics.checkRetry(client, "publish", topic, message)
  const [messageGroup, ...others] = new Set(messages.map(({ properties }) => properties.get("__SHARDINGKEY")))
  if (others.length > 0 || given.some((message) => message.topic?.name !== name)) {
    refuse("message", "the messages of a batch must have the same topic and message group")
  }
  const partition =
    messageGroup === undefined ? turn++ % topic.partitions : keyPartition(Buffer.from(messageGroup), topic.partitions)
  const producer = () => client.produces("topic", topic.name)
  const unpackedBytes = messages.reduce((sum, { body }, at) => (body === given[at]?.body ? sum : sum + body.length), 0)
  const sending = awaitCallback<Sent, Refusal>((resume) =>
    broker.sender.send({ client, topic, partition, messages, unpackedBytes, producer }, (sent) =>
      resume(sent instanceof Refusal ? Effect.fail(sent) : Effect.succeed(sent))
    )
  )
  return Effect.map(sending, (sent) => ({
    entries: messages.map((message, index) => ({
      status: ok,
      messageId: message.properties.get("UNIQ_KEY"),
      transactionId: sent.isTransaction === true ? String(sent.heldId) : undefined,
      offset: sent.offset + index,
      recallHandle: recallHandleOf(sent, message)
    }))
  }))
}

export const EndTransaction: Method = (request, { broker, client }) =>
  request.resolution === resolution.commit || request.resolution === resolution.rollback
    ? Effect.as(broker.sender.endTransaction(client, request.transactionId ?? "", request.resolution === resolution.commit), {})
    : Effect.succeed({})

export const RecallMessage: Method = ({ recallHandle = "" }, { broker, client }) =>
  Effect.map(broker.sender.recall(client, recallHandle), (messageId) => ({ messageId }))
