/**
 * Sending messages, and ending their transactions.
 */
import { recordOf } from "@effectmq/topics/LogRecord"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import * as Effect from "effect/Effect"
import type { OpenTransaction } from "../broker/Clients.js"
import { isOneWay, type Outgoing } from "../codec/Command.js"
import { DeliveryWriter } from "../codec/DeliveryWriter.js"
import { parseProperties } from "../codec/Properties.js"
import { unpackBody } from "../codec/unpackBody.js"
import { decodeBatch, locatorId, locatorOf, locatorOfId } from "../codec/WireMessage.js"
import { fromRecord, type Message, propertiesBytesMax } from "../core/Message.js"
import { brokerName, clientName, deadLetterTopicOf, groupOfRetryTopic, regionName } from "../core/names.js"
import { Refusal, refuse } from "../core/Refusal.js"
import { recallHandleOf, type Sent } from "../broker/Sender.js"
import { checkPartition } from "../broker/Topics.js"
import { type Handler, type Request, success } from "./Request.js"

export const sendCode = { long: 10, short: 310, batch: 320 } as const

const checkTransactionCode = 39
const systemFlag = { compressed: 1, commit: 8, rollback: 12 } as const

export const longNames = {
  group: "producerGroup",
  topic: "topic",
  queue: "queueId",
  systemFlag: "sysFlag",
  born: "bornTimestamp",
  flag: "flag",
  properties: "properties",
  retries: "reconsumeTimes",
  retriesMax: "maxReconsumeTimes",
  batch: "batch"
}
export const shortNames: typeof longNames = {
  group: "a",
  topic: "b",
  queue: "e",
  systemFlag: "f",
  born: "g",
  flag: "h",
  properties: "i",
  retries: "j",
  retriesMax: "l",
  batch: "m"
}

export const messagesOf = (request: Request, names: typeof longNames): ReadonlyArray<Message> => {
  const flags = request.integer(names.systemFlag, 0)
  const { body: given, code } = request.command
  const body =
    (flags & systemFlag.compressed) === 0
      ? given
      : unpackBody((["zlib", "lz4", "zstd"] as const)[(flags >> 8) & 7] ?? "zlib", given)
  const bornMs = request.integer(names.born, 0)
  if (code === sendCode.batch || request.optional(names.batch) === "true") return decodeBatch(body, bornMs)
  const text = request.optional(names.properties) ?? ""
  if (text.length * 3 > propertiesBytesMax && Buffer.byteLength(text) > propertiesBytesMax) {
    refuse("message", `the properties have more than ${propertiesBytesMax} bytes`)
  }
  const retries = Math.max(0, request.integer(names.retries, 0) | 0)
  return [{ body, properties: parseProperties(text), flag: request.integer(names.flag, 0) | 0, bornMs, retries }]
}

/** Clients with message traces turned on write them only if a send is answered with these. */
export const traceFields = { MSG_REGION: regionName, TRACE_ON: "true" }

const sentResponse = (
  { broker, session }: Request,
  topic: Topic,
  partition: number,
  messages: ReadonlyArray<Message>,
  sent: Sent
): Outgoing => {
  const { heldId, isTransaction, offset } = sent
  const first = messages[0] as Message
  const topicTag = broker.topics.tagOf(topic)
  const idAt = (_: unknown, index: number) =>
    locatorId(
      session.storeHost,
      heldId === undefined ? locatorOf(false, partition, offset + index, topicTag) : locatorOfId(heldId)
    )
  const fields = {
    msgId: messages.map(idAt).join(),
    queueId: String(partition),
    queueOffset: String(offset),
    transactionId: isTransaction === true ? first.properties.get("UNIQ_KEY") : undefined,
    recallHandle: recallHandleOf(sent, first),
    ...traceFields
  }
  return { code: success.code, fields }
}

export const retriesMaxOf = (request: Request, field: string, group: string): number => {
  const asked = request.integer(field, -1)
  return asked >= 0 ? asked : request.broker.rules.policyOf(request.client.tenant, group).deliveryCountMax - 1
}

/** Not an Effect: it runs for every message. */
export const send = (request: Request, done: (result: Outgoing | Refusal) => void): void => {
  const { broker, client, command } = request
  const names = command.code === sendCode.long ? longNames : shortNames
  const topic = broker.topics.writable(client, request.text(names.topic))
  const asked = request.integer(names.queue, -1)
  const partition = asked < 0 ? Math.floor(Math.random() * topic.partitions) : checkPartition(topic, asked)
  const messages = messagesOf(request, names)
  for (const message of messages) broker.topics.checkRetry(client, "publish", topic, message)
  const producer = () => client.produces("group", request.text(names.group))
  const isPacked = (request.integer(names.systemFlag, 0) & systemFlag.compressed) !== 0
  const unpackedBytes = isPacked ? messages.reduce((sum, { body }) => sum + body.length, 0) : 0
  const sendTo = (target: Topic, at: number) =>
    broker.sender.send(
      { client, topic: target, partition: at, messages, unpackedBytes, producer, isOneWay: isOneWay(command) },
      (sent) => done(sent instanceof Refusal ? sent : sentResponse(request, topic, partition, messages, sent))
    )
  const group = groupOfRetryTopic(topic.name)
  const [first] = messages
  if (group === undefined && first !== undefined) broker.requests.note(client, topic.name, first.properties)
  if (group === undefined || first === undefined || first.retries < Math.max(1, retriesMaxOf(request, names.retriesMax, group))) {
    return sendTo(topic, partition)
  }
  // An orderly consumer gives a message up by sending it to its retry topic.
  client.group(group)
  first.properties.delete("DELAY")
  first.properties.set("DLQ_ORIGIN_TOPIC", first.properties.get("RETRY_TOPIC") ?? "")
  first.properties.set("DLQ_ORIGIN_MESSAGE_ID", first.properties.get("UNIQ_KEY") ?? "")
  const target = () => Effect.map(broker.topics.ensure(client.tenant, deadLetterTopicOf(group)), (found) => sendTo(found, 0))
  broker.run(target, (refusal) => refusal instanceof Refusal && done(refusal))
}

export const endTransaction: Handler = (request) => {
  const outcome = request.integer("commitOrRollback")
  if (outcome !== systemFlag.commit && outcome !== systemFlag.rollback) return Effect.succeed(success)
  return Effect.as(
    request.broker.sender.endTransaction(request.client, request.text("commitLogOffset"), outcome === systemFlag.commit),
    success
  )
}

export const recall: Handler = (request) =>
  Effect.map(request.broker.sender.recall(request.client, request.text("recallHandle")), (msgId) => ({
    ...success,
    fields: { msgId }
  }))

export const transactionCheck = (
  storeHost: Buffer,
  { id, partition, record: packed, topic: stored }: OpenTransaction
): Outgoing => {
  const record = new RecordCursor(packed)
  record.next()
  const locator = locatorOfId(Number(id))
  const msgId = fromRecord(recordOf(record)).properties.get("UNIQ_KEY")
  const topic = clientName(stored)
  const writer = new DeliveryWriter({ topic, topicId: 0, partition, storeHost })
  writer.write(record, locator)
  const ids = { msgId, transactionId: msgId, offsetMsgId: locatorId(storeHost, locator) }
  return {
    code: checkTransactionCode,
    fields: { topic, bname: brokerName, tranStateTableOffset: "0", commitLogOffset: id, ...ids },
    body: writer.finish()
  }
}
