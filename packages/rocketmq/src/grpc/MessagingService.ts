/**
 * `apache.rocketmq.v2.MessagingService` on one connection: logs the sender of each call in, and runs its method.
 *
 * A refusal is a response with a status; gRPC's own status is for what has no response.
 * A request counts against the memory budget until it is answered.
 */
import type { Connection } from "@effectmq/network/connections/Connection"
import type { ConnectionBudget } from "@effectmq/network/budgets/ConnectionBudget"
import { type GrpcCall, type GrpcCallHandler, type GrpcService, grpcStatus } from "@effectmq/network/clients/GrpcConnection"
import * as Effect from "effect/Effect"
import { type Broker, fiberUnits, requestBytesMax, workUnitsOf } from "../broker/Broker.js"
import { type Client, checkClientId, ConnectionClients, signatureOf } from "../broker/Clients.js"
import { learnRights, unansweredRights } from "../broker/learnRights.js"
import { codecOf } from "../codec/Protobuf.js"
import { Refusal, refuse } from "../core/Refusal.js"
import { AckMessage, ChangeInvisibleDuration, ForwardMessageToDeadLetterQueue, ReceiveMessage } from "./consume.js"
import { ok, statusOf } from "./Method.js"
import { EndTransaction, RecallMessage, SendMessage } from "./produce.js"
import { Heartbeat, NotifyClientTermination, QueryAssignment, QueryRoute, Telemetry } from "./session.js"

const methods = new Map(
  Object.entries({
    ...{ QueryRoute, QueryAssignment, Heartbeat, NotifyClientTermination, Telemetry },
    ...{ SendMessage, EndTransaction, RecallMessage },
    ...{ ReceiveMessage, AckMessage, ChangeInvisibleDuration, ForwardMessageToDeadLetterQueue }
  }).map(([name, method]) => [`/apache.rocketmq.v2.MessagingService/${name}`, { name, method, codec: codecOf(name) }])
)

const ignored: GrpcCallHandler = { onMessage: () => {}, onEnd: () => {}, onClose: () => {} }
/** Of one telemetry stream. */
const commandsAtOnceMax = 16

/** `MQv2-HMAC-SHA1 Credential=KEY, SignedHeaders=x-mq-date-time, Signature=HEX`. Some clients append a region to the key. */
const signatureIn = (call: GrpcCall) => {
  const authorization = call.header("authorization") ?? ""
  const keyId = /Credential=([^,/\s]+)/.exec(authorization)?.[1]
  const given = Buffer.from(/Signature=(\w+)/.exec(authorization)?.[1] ?? "", "hex")
  return keyId === undefined ? undefined : signatureOf(keyId, given, call.header("x-mq-date-time") ?? "")
}

/** Most clients sign their local time as if it were UTC. */
const dateSkewMsMax = 15 * 3600 * 1000

/** A signature covers nothing but the date, so without this one that was seen once would be valid for ever. */
const checkDate = (text = "", nowMs: number): void => {
  const [, year, month, day, hour, minute] = /^(\d{4})-?(\d\d)-?(\d\d)T(\d\d):?(\d\d)[\d:.+Z-]*$/.exec(text) ?? []
  const isRecent = Math.abs(Date.parse(`${year}-${month}-${day}T${hour}:${minute}Z`) - nowMs) <= dateSkewMsMax
  if (!isRecent) refuse("unauthenticated", `the signed date "${text.slice(0, 40)}" is not within 15 hours of the broker's time`)
}

/** Waits while the requests before this one have spent the connection's work budget, and then charges for this one. */
const turnOf = (budget: ConnectionBudget, requestBytes: number): Effect.Effect<void> =>
  Effect.suspend(() =>
    budget.charge(0)
      ? Effect.andThen(
          Effect.callback<void>((resume) => budget.yield(() => resume(Effect.void))),
          turnOf(budget, requestBytes)
        )
      : Effect.sync(() => void budget.charge(fiberUnits + workUnitsOf(requestBytes)))
  )

export class MessagingService implements GrpcService {
  readonly messageBytesMax = requestBytesMax
  private readonly clients: ConnectionClients

  constructor(
    private readonly broker: Broker,
    private readonly connection: Connection
  ) {
    this.clients = new ConnectionClients(broker.clients, connection)
  }

  accept(call: GrpcCall): GrpcCallHandler {
    const { broker, connection } = this
    const served = methods.get(call.path)
    if (served === undefined) {
      const reason = `${call.path.slice(0, 200)} is not supported`
      this.refused(reason)
      call.end(grpcStatus.unimplemented, reason)
      return ignored
    }
    const { codec, method, name } = served
    const budget = connection.budget
    const { memory } = budget
    const isStream = method === Telemetry
    const openedMs = Date.now()
    const send = (response: object) => call.send(codec.encode(response))
    let [begun, finished] = [0, 0]
    let cancel: (() => void) | undefined

    const done = (result: object | undefined) => {
      finished++
      if (result instanceof Refusal) broker.refused(connection, name, result.summary ?? result.message)
      if (result !== undefined) send(result instanceof Refusal ? { status: statusOf(result) } : { status: ok, ...result })
      if (!isStream) call.end()
    }
    return {
      onMessage: (bytes) => {
        if (isStream ? begun - finished >= commandsAtOnceMax : begun > 0) {
          this.refused(`too many requests in one call of ${name}`)
          return call.end(grpcStatus.resourceExhausted, "too many requests in one call")
        }
        if (!memory.take(bytes.length)) {
          this.refused("no memory for the request")
          return call.end(grpcStatus.resourceExhausted, "no memory for the request")
        }
        begun++
        const giveMemory = Effect.sync(() => memory.give(bytes.length))
        const request = () =>
          Effect.flatMap(Effect.tap(this.clientOf(call, openedMs), turnOf(budget, bytes.length)), ([client, key]) => {
            const decoded = codec.decode(bytes)
            const run = () => method(decoded, { broker, client, call, send, logOut: () => this.clients.logOut(key) })
            const topic = decoded.topic ?? decoded.messageQueue?.topic ?? decoded.messages?.[0]?.topic
            const use = method === SendMessage ? "write" : method === ReceiveMessage ? "read" : "any"
            const learning = client.permissions.learn && learnRights(broker.topics, client, topic?.name, use)
            if (learning === undefined) return run()
            return Effect.flatMap(
              Effect.promise(() => learning),
              (isAnswered) => (isAnswered ? run() : Effect.fail(new Refusal("unavailable", unansweredRights)))
            )
          })
        cancel = broker.run(() => Effect.ensuring(Effect.suspend(request), giveMemory), done)
      },
      onEnd: () => {
        if (isStream) call.end()
        else if (begun === 0) call.end(grpcStatus.internal, "the call has no request")
      },
      onClose: () => {
        if (method === ReceiveMessage) cancel?.()
      }
    }
  }

  refused(reason: string): void {
    this.broker.refused(this.connection, "gRPC", reason)
  }

  onClose(): void {
    this.clients.close()
  }

  private clientOf(call: GrpcCall, openedMs: number): Effect.Effect<readonly [Client, string], Refusal> {
    const clientId = checkClientId(call.header("x-mq-client-id") || refuse("invalid", "the header x-mq-client-id is missing"))
    const signature = signatureIn(call)
    if (signature !== undefined) checkDate(call.header("x-mq-date-time"), openedMs)
    const key = `${signature?.keyId ?? ""}/${clientId}`
    const known = this.clients.find(key, signature)
    return known === undefined
      ? Effect.map(this.clients.logIn(key, signature, clientId), (client) => [client, key])
      : Effect.succeed([known, key])
  }
}
