/**
 * Consumer groups: their settings, clients, progress and offsets. An answer leaves out the topics that the client may not read.
 */
import * as Definitions from "@effectmq/metadata/Definitions"
import { rocketMqGroups } from "@effectmq/schemas/metadata/RocketMqGroup"
import type { GroupClient } from "@effectmq/schemas/rpc/RocketMqNodeRpcs"
import * as Effect from "effect/Effect"
import { endsOnly } from "../../consumers/ConsumerPorts.js"
import { placeOf } from "@effectmq/schemas/rpc/ConsumerRpcs"
import { offsetTable } from "../../codec/QueueTable.js"
import { checkGroup, clientName } from "../../core/names.js"
import { refuse } from "../../core/Refusal.js"
import { checkPartition, mayRead } from "../../broker/Topics.js"
import { readGroupConfig } from "../bodies.js"
import { type Handler, type Request, responseCode, success, withBody } from "../Request.js"
import { filterInTurns, type Place, placesOf, queuesAtOnce, storeTimeAt } from "./queues.js"

const queuesMax = 16_384
/** The time of the last consumed message costs a read, so it is given for so many queues only. */
const timedQueuesMax = 1024
const pushConsumer = "CONSUME_PASSIVELY"

const isReadable = ({ broker, client }: Request, name: string): boolean => {
  const topic = broker.topics.find(client.tenant, name)
  return topic !== undefined && mayRead(client, topic)
}

/** Heartbeats do not say language and version, which the tool needs; it prints these as unknown. */
const connectionOf = ({ address, clientId }: GroupClient) => ({
  clientId,
  clientAddr: address,
  language: "OTHER",
  version: 2 ** 31 - 1
})

const consumersOf = ({ broker, client }: Request, group: string) =>
  Effect.map(broker.nodes.askAll("ConsumersOfGroup", { tenant: client.tenant, group }), (lists) => lists.flat())

export const consumerConnections: Handler = (request) =>
  Effect.gen(function* () {
    const group = request.client.group(request.text("consumerGroup"))
    const consumers = yield* consumersOf(request, group)
    const [first] = consumers
    if (first === undefined) return { code: responseCode.notOnline, remark: `the group ${group} has no consumers` }
    const { consumeType = "CONSUME_POP", messageModel = "CLUSTERING", subscriptions = [] } = first.consumption ?? {}
    const shown = yield* filterInTurns(
      subscriptions,
      ({ topic }) => request.broker.attempt(() => isReadable(request, topic)) === true
    )
    const tagsOf = (text: string) => text.split("||").flatMap((tag) => (["", "*"].includes(tag.trim()) ? [] : [tag.trim()]))
    const subscriptionTable = Object.fromEntries(
      shown.map((one) => [one.topic, { ...one, tagsSet: one.expressionType === "TAG" ? tagsOf(one.subString) : [] }])
    )
    return withBody({ connectionSet: consumers.map(connectionOf), consumeType, messageModel, subscriptionTable })
  })

/** Producer groups have no rights of their own, so a user sees only its own producers. */
export const producerConnections: Handler = (request) => {
  const { broker, client } = request
  const group = request.text("producerGroup").slice(0, 255)
  const user = broker.clients.isManager(client) ? undefined : (client.user ?? "")
  return Effect.map(broker.nodes.askAll("ProducersOfGroup", { tenant: client.tenant, group, user }), (lists) =>
    withBody({ connectionSet: lists.flat().map(connectionOf) })
  )
}

export const groupsOfTopic: Handler = (request) =>
  Effect.gen(function* () {
    const { broker, client } = request
    const { name: topic } = broker.topics.visible(client, request.text("topic"))
    const groups = (yield* broker.nodes.askAll("GroupsOfTopic", { tenant: client.tenant, topic })).flat()
    const { quietly = client.permissions } = client.permissions
    return withBody({ groupList: yield* filterInTurns(groups, (group) => quietly.subscribe(`$groups/${group}`)) })
  })

export const consumeStats: Handler = (request) =>
  Effect.gen(function* () {
    const { broker, client } = request
    const { tenant } = client
    const group = client.group(request.text("consumerGroup"))
    const named = request.optional("topic") || undefined
    const only = named && broker.topics.readable(client, named).name
    const { cursors } = yield* broker.consumers.Describe({ tenant, group })
    const isShown = ({ topic, topicId }: (typeof cursors)[number]) =>
      (only ?? topic) === topic && broker.topics.exists(tenant, topic, topicId) && isReadable(request, topic)
    const shown = yield* filterInTurns(cursors, isShown)
    if (shown.length > queuesMax) refuse("busy", `the group reads more than ${queuesMax} queues: name a topic`)
    const rows = yield* Effect.forEach(
      shown,
      ({ offset: pullOffset, partition, pending, topic, topicId }, at) =>
        Effect.gen(function* () {
          const place = { tenant, topic, topicId, partition }
          const { endOffset: brokerOffset } = yield* broker.consumers.Read({ ...place, ...endsOnly })
          const consumerOffset = pullOffset - pending
          const lastTimestamp = at < timedQueuesMax ? yield* storeTimeAt(broker, place, consumerOffset - 1) : 0
          return { topic: clientName(topic), partition, value: { brokerOffset, consumerOffset, pullOffset, lastTimestamp } }
        }),
      queuesAtOnce
    )
    return { ...success, body: offsetTable(rows) }
  })

const targetOf = (request: Request, group: string, place: Place) =>
  Effect.gen(function* () {
    const { consumers } = request.broker
    const { endOffset, startOffset } = yield* consumers.Read({ ...place, ...endsOnly })
    const [given, timeMs] = [request.integer("offset", -1), request.integer("timestamp", -1)]
    if (given >= 0) {
      const isInside = given >= startOffset && given <= endOffset
      return isInside ? given : refuse("invalid", `queue ${place.partition} has the offsets ${startOffset} to ${endOffset}`)
    }
    const offset = timeMs < 0 ? endOffset : yield* consumers.OffsetAt({ ...place, timeMs })
    const mayMoveForward = request.optional("isForce") !== "false"
    const now = mayMoveForward ? -1 : yield* consumers.Position({ ...place, group })
    return now < 0 ? offset : Math.min(now, offset)
  })

/** It needs the rights of a consumer, which can commit any offset too. Only push consumers can be moved while they run. */
export const resetOffsets: Handler = (request) =>
  Effect.gen(function* () {
    const { broker, client } = request
    const { tenant } = client
    const [group, name] = [client.group(request.text("group")), request.text("topic")]
    const topic = broker.topics.readable(client, name)
    const queueId = request.integer("queueId", -1)
    const places = queueId < 0 ? placesOf(topic) : [placeOf(topic, checkPartition(topic, queueId))]
    const locate = (place: Place) => Effect.map(targetOf(request, group, place), (offset) => ({ ...place, offset }))
    const cursors = yield* Effect.forEach(places, locate, queuesAtOnce)
    const { members } = yield* broker.consumers.Describe({ tenant, group })
    const consumers = members.length === 0 ? [] : yield* consumersOf(request, group)
    const command = { tenant, group, topic: name, offsets: cursors.map(({ offset, partition }) => ({ partition, offset })) }
    if (
      consumers.length >= Math.max(1, members.length) &&
      consumers.every(({ consumption }) => consumption?.consumeType === pushConsumer)
    ) {
      yield* Effect.forEach(cursors, (cursor) => broker.consumers.Commit({ ...cursor, group, isLazy: false }), queuesAtOnce)
      yield* Effect.forEach(broker.nodes.ids(), (nodeId) => broker.nodes.ask(nodeId, "MoveConsumers", command), {
        concurrency: "unbounded"
      })
    } else yield* broker.consumers.Reset({ tenant, group, cursors })
    broker.audit(client, "rocketmq-group-reset", group)
    return { ...success, body: offsetTable(cursors.map(({ offset, partition }) => ({ topic: name, partition, value: offset }))) }
  })

/** Lists the groups that have settings. The others have the defaults. */
export const groupConfigs: Handler = ({ broker, client }) => {
  const { quietly = client.permissions } = client.permissions
  const defined = Definitions.list(broker.clients.metadata.image(), rocketMqGroups, client.tenant)
  return Effect.map(
    filterInTurns(defined, ({ name }) => quietly.subscribe(`$groups/${name}`)),
    (groups) => {
      const entries = groups.map(({ name, value }) => [
        name,
        { groupName: name, consumeMessageOrderly: value.ordered, retryMaxTimes: value.retriesMax }
      ])
      return withBody({ subscriptionGroupTable: Object.fromEntries(entries) })
    }
  )
}

export const putGroup: Handler = ({ broker, client, command }) => {
  const { consumeEnable, consumeMessageOrderly: ordered, groupName, retryMaxTimes: retriesMax } = readGroupConfig(command.body)
  broker.clients.checkManages(client, "alter-configs", `$groups/${checkGroup(groupName)}`)
  if (!consumeEnable) refuse("invalid", "a group cannot be turned off: deny it with an access rule")
  if (retriesMax < 0 || retriesMax > 1000) refuse("invalid", "a group has 0 to 1000 retries")
  const change = Definitions.update(client.tenant, (image) => {
    const revision = Definitions.get(image, rocketMqGroups, client.tenant, groupName)?.revision ?? 0
    return Effect.succeed({
      steps: [Definitions.put(rocketMqGroups, groupName, { ordered, retriesMax }, revision)],
      result: success
    })
  })
  return Effect.provide(change, broker.metadataPorts)
}

export const deleteGroup: Handler = (request) =>
  Effect.gen(function* () {
    const { broker, client } = request
    const { tenant } = client
    const group = checkGroup(request.text("groupName"))
    broker.clients.checkManages(client, "delete", `$groups/${group}`)
    // With no cursors to move, the call only checks that the group has no members.
    yield* broker.consumers.Reset({ tenant, group, cursors: request.optional("cleanOffset") === "true" ? undefined : [] })
    yield* Effect.provide(Definitions.change(tenant, [Definitions.remove(rocketMqGroups, group)]), broker.metadataPorts)
    broker.audit(client, "rocketmq-group-delete", group)
    return success
  })
