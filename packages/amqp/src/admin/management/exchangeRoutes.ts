/** `/api/exchanges`. The default exchange is `amq.default` in paths, and has the empty name in bodies. */
import { AdminError } from "@effectmq/admin/http/AdminRequest"
import type { AmqpExchangeDetails } from "@effectmq/schemas/admin/AmqpDetails"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { bodyOf, deleted, escaped, flag, type Host, put, table, type ViewRequest, type ViewRoutes } from "./ViewRequest.js"

const path = "/amqp/details/exchanges"

export const exchangeName = (inPath: string): string => (inPath === "amq.default" ? "" : inPath)

const exchangeOf = ({ vhost }: Host, exchange: AmqpExchangeDetails) => ({
  arguments: exchange.arguments,
  auto_delete: exchange.autoDelete,
  durable: exchange.durable,
  internal: exchange.internal,
  name: exchange.name,
  policy: exchange.policy ?? undefined,
  type: exchange.type,
  vhost
})

export const exchangesOf = (host: Host) =>
  Effect.map(
    host.named<AmqpExchangeDetails>(path),
    Stream.map((one) => exchangeOf(host, one))
  )

export const exchangeNamed = (host: Host, inPath: string) => host.get<AmqpExchangeDetails>(`${path}/${escaped(inPath)}`)

const pathOf = (request: ViewRequest) => `/amqp/exchanges/${escaped(request.part("name"))}`

const PutBody = Schema.Struct({
  type: Schema.String.pipe(Schema.withDecodingDefaultType(Effect.succeed("direct"))),
  durable: flag(false),
  auto_delete: flag(false),
  internal: flag(false),
  arguments: table
})

export const exchangeRoutes: ViewRoutes = {
  "GET /exchanges": (request) => request.itemsOfHosts(exchangesOf),
  "GET /exchanges/:vhost": (request) => request.itemsOfHosts(exchangesOf),
  "GET /exchanges/:vhost/:name": (request) =>
    Effect.map(exchangeNamed(request.host, request.part("name")), (one) => exchangeOf(request.host, one)),
  "PUT /exchanges/:vhost/:name": (request) =>
    Effect.flatMap(bodyOf(PutBody), ({ auto_delete: autoDelete, ...given }) =>
      put(exchangeNamed(request.host, request.part("name")), request.host.call("PUT", pathOf(request), { ...given, autoDelete }))
    ),
  "DELETE /exchanges/:vhost/:name": (request) =>
    request.part("name").startsWith("amq.")
      ? Effect.andThen(
          exchangeNamed(request.host, request.part("name")),
          new AdminError({ status: 403, error: "Forbidden", message: "deletion of a system exchange is not allowed" })
        )
      : deleted(request.host.call("DELETE", `${pathOf(request)}?ifUnused=${request.isSet("if-unused")}`))
}
