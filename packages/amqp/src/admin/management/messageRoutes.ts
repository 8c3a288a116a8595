/** Publishing to an exchange, and getting from a queue. */
import { isUtf8 } from "node:buffer"
import { type AdminError, badRequest, bodyBytesMax, publishBytesMax } from "@effectmq/admin/http/AdminRequest"
import { fittedMax, publishCostBytes } from "@effectmq/admin/http/fittedLimits"
import { type AmqpMessageView, AmqpProperties } from "@effectmq/schemas/admin/AmqpDetails"
import { type Budget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { camelToSnake } from "effect/String"
import { exchangeName } from "./exchangeRoutes.js"
import { bodyOf, escaped, integer, table, type ViewRoutes } from "./ViewRequest.js"

const PublishBody = Schema.Struct({
  routing_key: Schema.String,
  properties: table,
  payload: Schema.String,
  payload_encoding: Schema.Literals(["string", "base64"])
})

/** A text is encoded unless that could exceed the limit, because the home may run a release that does not know `isText`. */
const payloadOf = (budget: Budget, { payload, payload_encoding: encoding }: typeof PublishBody.Type) => {
  if (encoding === "base64") return { payload }
  return (4 / 3) * Buffer.byteLength(payload) > fittedMax(budget, publishBytesMax, publishCostBytes) - bodyBytesMax
    ? { payload, isText: true }
    : { payload: Buffer.from(payload).toString("base64") }
}

const settleByMode = {
  ack_requeue_true: "release",
  reject_requeue_true: "release",
  ack_requeue_false: "ack",
  reject_requeue_false: "reject"
} as const

const GetBody = Schema.Struct({
  count: integer,
  ackmode: Schema.Literals(["ack_requeue_true", "reject_requeue_true", "ack_requeue_false", "reject_requeue_false"]),
  encoding: Schema.Literals(["auto", "base64"]),
  truncate: Schema.optional(integer)
})

const messageOf = (message: AmqpMessageView, encoding: "auto" | "base64") => {
  const bytes = Buffer.from(message.payload, "base64")
  const isText = encoding === "auto" && isUtf8(bytes)
  const properties = Object.entries(message.properties).map(([name, value]) => [camelToSnake(name), value])
  return {
    payload_bytes: message.payloadBytes,
    redelivered: message.redelivered,
    exchange: message.exchange,
    routing_key: message.routingKey,
    message_count: message.left,
    properties: properties.length === 0 ? [] : Object.fromEntries(properties),
    payload: isText ? bytes.toString() : message.payload,
    payload_encoding: isText ? "string" : "base64"
  }
}

/** RabbitMQ does these through a channel, and tells what closes that as a bad request. */
const ofChannel = (error: AdminError) =>
  /^(ACCESS_REFUSED|RESOURCE_LOCKED)$/.test(error.error) ? badRequest(error.message) : error

export const messageRoutes: ViewRoutes = {
  "POST /exchanges/:vhost/:name/publish": (request) =>
    Effect.flatMap(Effect.all([bodyOf(PublishBody, publishBytesMax), MemoryBudget]), ([given, budget]) =>
      request.host.call<object>("POST", "/amqp/publish", {
        exchange: exchangeName(request.part("name")),
        routingKey: given.routing_key,
        properties: Object.fromEntries(
          Object.keys(AmqpProperties.fields).map((name) => {
            const value = given.properties[camelToSnake(name)] ?? undefined
            return [name, Array.isArray(value) && value.length === 0 ? undefined : value]
          })
        ),
        ...payloadOf(budget, given)
      })
    ).pipe(Effect.mapError(ofChannel)),
  "POST /queues/:vhost/:name/get": (request) =>
    Effect.gen(function* () {
      const { ackmode, count, encoding, truncate } = yield* bodyOf(GetBody)
      const wish = { count, settle: settleByMode[ackmode], payloadBytesMax: truncate }
      const messages = yield* request.host.call<ReadonlyArray<AmqpMessageView>>(
        "POST",
        `/amqp/queues/${escaped(request.part("name"))}/get`,
        wish
      )
      return messages.map((message) => messageOf(message, encoding))
    }).pipe(Effect.mapError(ofChannel))
}
