/**
 * Heartbeats, the members of groups, and the locks of orderly consumers. Clients share the queues out among themselves.
 */
import { placeOf } from "@effectmq/schemas/rpc/ConsumerRpcs"
import * as Effect from "effect/Effect"
import { filterText } from "../core/Filter.js"
import { checkRead } from "../broker/Topics.js"
import { readClientCheck, readHeartbeat, readLocks } from "./bodies.js"
import { type Handler, responseCode, success, withBody } from "./Request.js"

export const heartbeat: Handler = ({ broker, client, command, session }) => {
  const { consumerDataSet, producerDataSet } = readHeartbeat(command.body, broker.capacities)
  for (const { groupName } of producerDataSet) client.produces("group", groupName)
  const subscriptions = new Map<string, { readonly filter: string; readonly version: number }>()
  session.subscriptions.set(client, subscriptions)
  client.consumptions.clear()
  // One process may have several consumers: one that is refused must not keep out the others.
  const joinAll = Effect.forEach(
    consumerDataSet,
    ({ consumeType, groupName, messageModel, subscriptionDataSet }) =>
      Effect.exit(
        Effect.suspend(() => {
          client.group(groupName)
          for (const { expressionType, subString, subVersion, topic } of subscriptionDataSet) {
            broker.capacities.check("rocketmq.client.subscriptionsMax", subscriptions.size + 1, "subscriptions of a client")
            subscriptions.set(`${groupName}/${topic}`, {
              filter: filterText(expressionType || "TAG", subString),
              version: subVersion
            })
          }
          client.consumptions.set(groupName, {
            consumeType: consumeType === "CONSUME_PASSIVELY" || consumeType === 1 ? "CONSUME_PASSIVELY" : "CONSUME_ACTIVELY",
            messageModel: messageModel === "BROADCASTING" || messageModel === 0 ? "BROADCASTING" : "CLUSTERING",
            subscriptions: subscriptionDataSet.map(({ expressionType, subString, topic }) => ({
              topic,
              expressionType,
              subString
            }))
          })
          return client.join(groupName) ? broker.members.clientIds(client.tenant, groupName) : Effect.void
        })
      ),
    { concurrency: "unbounded" }
  )
  return Effect.as(Effect.flatMap(joinAll, Effect.all), success)
}

export const unregister: Handler = (request) => {
  const { client } = request
  client.leave(request.optional("consumerGroup") ?? "")
  client.producers.delete(client.producerKey("group", request.optional("producerGroup") ?? ""))
  return Effect.succeed(success)
}

export const checkSubscription: Handler = ({ command }) => {
  const { expressionType, subString } = readClientCheck(command.body).subscriptionData
  filterText(expressionType, subString)
  return Effect.succeed(success)
}

export const groupMembers: Handler = (request) => {
  const { broker, client } = request
  return Effect.map(broker.members.clientIds(client.tenant, client.group(request.text("consumerGroup"))), (consumerIdList) =>
    consumerIdList.length === 0
      ? { code: responseCode.error, remark: "the group has no consumers" }
      : withBody({ consumerIdList })
  )
}

export const lockQueues =
  (isWanted: boolean): Handler =>
  ({ broker, client, command }) => {
    const { clientId, consumerGroup, mqSet } = readLocks(command.body, broker.capacities)
    const group = client.group(consumerGroup)
    const queuesByTopic = new Map<string, Map<number, (typeof mqSet)[number]>>()
    for (const queue of mqSet)
      queuesByTopic.set(queue.topic, (queuesByTopic.get(queue.topic) ?? new Map()).set(queue.queueId, queue))
    const locked = Effect.forEach(queuesByTopic, ([name, queues]) => {
      const topic = broker.topics.find(client.tenant, name)
      if (topic === undefined) return Effect.succeed([])
      const partitions = [...queues.keys()].filter((partition) => partition >= 0 && partition < topic.partitions)
      const lock = broker.consumers.Lock({ ...placeOf(checkRead(client, topic), 0), group, clientId, partitions, isWanted })
      return Effect.map(lock, (own) => own.map((partition) => queues.get(partition)))
    })
    return Effect.map(locked, (own) => (isWanted ? withBody({ lockOKMQSet: own.flat() }) : success))
  }
