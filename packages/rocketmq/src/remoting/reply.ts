/**
 * The reply to a request. It goes to the node at which its requester waits, and needs the right to read the request's topic.
 */
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import * as Effect from "effect/Effect"
import type { Broker } from "../broker/Broker.js"
import { formatProperties } from "../codec/Properties.js"
import { propertiesBytesMax } from "../core/Message.js"
import { replyTopic } from "../core/names.js"
import { Refusal, refuse } from "../core/Refusal.js"
import { correlationIdLengthMax } from "../broker/PendingRequests.js"
import { longNames, messagesOf, shortNames, traceFields } from "./produce.js"
import { type Handler, type Request, success } from "./Request.js"

export const replyCode = { long: 324, short: 325 } as const

const requestersMax = 1000
const requesterLengthMax = 256

const notWaiting = () =>
  new Refusal("noRequest", "no client waits for this reply: its request has timed out, or the client has left")

/** Asks the node that had the requester's last request first, so that most replies involve no other. */
const locate = ({ nodes }: Broker, { client, session }: Request, requester: string, correlationId: string) =>
  Effect.gen(function* () {
    const { nodeIdsByRequester } = session
    const findAt = (nodeId: number) =>
      Effect.flatMap(nodes.ask(nodeId, "FindRequest", { tenant: client.tenant, correlationId }), (topic) =>
        topic === null ? Effect.fail(notWaiting()) : Effect.succeed({ nodeId, topic })
      )
    const found = yield* findAt(nodeIdsByRequester.get(requester) ?? nodes.ownId).pipe(
      Effect.catch(() => Effect.raceAll(nodes.ids().map(findAt))),
      Effect.mapError(notWaiting)
    )
    if (nodeIdsByRequester.size >= requestersMax) nodeIdsByRequester.clear()
    if (requester.length <= requesterLengthMax) nodeIdsByRequester.set(Buffer.from(requester).toString(), found.nodeId)
    return found
  })

export const reply: Handler = (request) =>
  request.session.turns.run(
    Effect.gen(function* () {
      const { broker, command } = request
      const names = command.code === replyCode.long ? longNames : shortNames
      const [given, ...more] = messagesOf(request, names)
      const correlationId = given?.properties.get("CORRELATION_ID") ?? ""
      if (given === undefined || more.length > 0 || correlationId === "" || correlationId.length > correlationIdLengthMax)
        return refuse("message", "a reply is one message with the correlation id of its request")
      const { nodeId, topic } = yield* locate(broker, request, given.properties.get("REPLY_TO_CLIENT") ?? "", correlationId)
      const client = request.loggedIn()
      const message = yield* broker.sender.admitReply(client, broker.topics.readable(client, topic), given)
      const answer = { ...success, fields: { msgId: "0", queueId: "0", queueOffset: "0", ...traceFields } }
      if (message === undefined) return answer
      const fields = {
        producerGroup: request.optional(names.group) ?? "",
        topic: replyTopic,
        defaultTopic: replyTopic,
        defaultTopicQueueNums: "1",
        queueId: "0",
        sysFlag: "0",
        bornTimestamp: String(message.bornMs),
        flag: String(message.flag),
        properties: formatProperties(message.properties, propertiesBytesMax),
        bornHost: client.host,
        storeHost: `${client.connection.localAddress ?? "127.0.0.1"}:${client.connection.localPort}`,
        storeTimestamp: String(agreedNowMs())
      }
      const call = { tenant: client.tenant, correlationId, fields, body: message.body }
      return (yield* broker.nodes.ask(nodeId, "DeliverReply", call)) ? answer : yield* Effect.fail(notWaiting())
    })
  )
