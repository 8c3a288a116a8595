/**
 * Topics and the broker's figures. The rights are those of Kafka's admin requests.
 */
import { version } from "@effectmq/schemas/Version"
import * as Effect from "effect/Effect"
import { endsOnly } from "../../consumers/ConsumerPorts.js"
import { placeOf } from "@effectmq/schemas/rpc/ConsumerRpcs"
import { offsetTable } from "../../codec/QueueTable.js"
import { clientName, storedName } from "../../core/names.js"
import { refuse } from "../../core/Refusal.js"
import { checkPartition, mayCreate, maySee } from "../../broker/Topics.js"
import { readAndWrite } from "../nameServer.js"
import { type Handler, success, withBody } from "../Request.js"
import { filterInTurns, placesOf, queuesAtOnce, storeTimeAt } from "./queues.js"

/** The rates are those of this node and all its tenants. There are no thread pools, so nothing waits for one. */
export const runtimeInfo: Handler = ({ broker, client }) => {
  broker.clients.checkManages(client, "describe", "$cluster")
  const pools = ["send", "pull", "ack"].flatMap((pool) => [
    `${pool}ThreadPoolQueueSize`,
    `${pool}ThreadPoolQueueHeadWaitTimeMills`
  ])
  const table = {
    brokerActive: "true",
    brokerVersionDesc: `EffectMQ_${version}`,
    putTps: String(broker.rates.received),
    getTransferredTps: String(broker.rates.delivered),
    ...Object.fromEntries([...pools, "pageCacheLockTimeMills"].map((name) => [name, "0"]))
  }
  return Effect.succeed(withBody({ table }))
}

export const listTopics: Handler = ({ broker, client }) =>
  Effect.map(
    filterInTurns(broker.topics.all(client.tenant), (topic) => maySee(client, topic)),
    (topics) => withBody({ topicList: topics.map(({ name }) => clientName(name)) })
  )

export const topicConfig: Handler = (request) => {
  const topicName = request.text("topic")
  const { partitions } = request.broker.topics.visible(request.client, topicName)
  const queues = { readQueueNums: partitions, writeQueueNums: partitions, perm: readAndWrite }
  return Effect.succeed(withBody({ topicName, ...queues, topicFilterType: "SINGLE_TAG", topicSysFlag: 0, order: false }))
}

export const topicStats: Handler = (request) => {
  const { broker, client } = request
  const topic = request.text("topic")
  const rows = Effect.forEach(
    placesOf(broker.topics.readable(client, topic)),
    (place) =>
      Effect.gen(function* () {
        const { endOffset: maxOffset, startOffset: minOffset } = yield* broker.consumers.Read({ ...place, ...endsOnly })
        const lastUpdateTimestamp = yield* storeTimeAt(broker, place, maxOffset - 1)
        return { topic, partition: place.partition, value: { minOffset, maxOffset, lastUpdateTimestamp } }
      }),
    queuesAtOnce
  )
  return Effect.map(rows, (all) => ({ ...success, body: offsetTable(all) }))
}

export const earliestTime: Handler = (request) =>
  Effect.gen(function* () {
    const { broker, client } = request
    const topic = broker.topics.readable(client, request.text("topic"))
    const place = placeOf(topic, checkPartition(topic, request.integer("queueId")))
    const { startOffset } = yield* broker.consumers.Read({ ...place, ...endsOnly })
    return { ...success, fields: { timestamp: String((yield* storeTimeAt(broker, place, startOffset)) || -1) } }
  })

/** Attributes such as the message type are not kept: every topic takes every kind of message. */
export const putTopic: Handler = (request) =>
  Effect.gen(function* () {
    const { broker, client } = request
    const name = storedName(request.text("topic"))
    const partitions = request.integer("writeQueueNums")
    yield* broker.topics.catchUp
    const known = broker.topics.find(client.tenant, name)
    if (known !== undefined && known.partitions !== partitions) broker.clients.checkManages(client, "alter", name)
    else if (!broker.clients.isManager(client) && !mayCreate(client, name, { isExplicit: true }))
      refuse("denied", `no right to create the topic ${name}`)
    if (request.integer("readQueueNums") !== partitions || partitions < 1)
      refuse("invalid", "a topic has as many read queues as write queues, and at least one")
    if ((request.integer("perm", readAndWrite) & readAndWrite) !== readAndWrite)
      refuse("invalid", "a topic is always readable and writable (perm 6): restrict it with access rules")
    if (known === undefined) yield* broker.topics.ensure(client.tenant, name, partitions)
    else if (partitions < known.partitions)
      refuse("invalid", `topic ${name} has ${known.partitions} queues, and queues cannot be removed`)
    else if (partitions > known.partitions) yield* broker.topics.grow(known, partitions)
    return success
  })

export const deleteTopic: Handler = (request) => {
  const { broker, client } = request
  const name = storedName(request.text("topic"))
  broker.clients.checkManages(client, "delete", name)
  return Effect.gen(function* () {
    yield* broker.topics.catchUp
    const topic = broker.topics.find(client.tenant, name)
    if (topic !== undefined) yield* broker.topics.remove(topic)
    return success
  })
}

/** After deleting a topic, the tool removes the name server's list of its ordered queues. No topic has one here. */
export const deleteOrderConfig: Handler = (request) => {
  if (request.text("namespace") !== "ORDER_TOPIC_CONFIG") refuse("unsupported", "the name server stores no configs")
  request.broker.clients.checkManages(request.client, "delete", storedName(request.text("key")))
  return Effect.succeed(success)
}
