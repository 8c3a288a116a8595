/** `/api/bindings`, and the bindings of a queue or an exchange. A binding is named by its ends and its `properties_key`. */
import { nullAsDefault } from "@effectmq/schemas/json/fields"
import { stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import { createHash } from "node:crypto"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { notFound } from "@effectmq/admin/http/AdminRequest"
import type { AmqpBindingBody } from "@effectmq/schemas/admin/Amqp"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { exchangeName, exchangeNamed } from "./exchangeRoutes.js"
import { queueNamed, queuesPath } from "./queueRoutes.js"
import {
  bodyOf,
  collected,
  deleted,
  escaped,
  type Host,
  type Items,
  table,
  type ViewRequest,
  type ViewRoutes
} from "./ViewRequest.js"

type Ends = Partial<Pick<AmqpBindingBody, "source" | "destination" | "destinationKind">>

const quoted = (text: string): string =>
  /^[\w.-]*$/.test(text)
    ? text
    : escaped(Buffer.from(text).toString())
        .replace(/[~!'()*]/g, (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`)
        .replaceAll("%20", "+")

/** `~`, `KEY` or `KEY~HASH`. Clients do not read the hash. */
const propertiesKey = ({ arguments: given, routingKey }: AmqpBindingBody): string => {
  const entries = Object.entries(given).sort(([left], [right]) => (left < right ? -1 : 1))
  if (entries.length === 0) return quoted(routingKey) || "~"
  return `${quoted(routingKey)}~${createHash("sha256").update(stringifyWithBigInts(entries)).digest("base64url").slice(0, 12)}`
}

/**
 * It returns a copy of the literal. If V8 finds a whole batch of a literal's objects alive, it allocates all later ones in the old
 * generation, and a million bindings then cause full collections.
 */
export const bindingFields = ({ vhost }: Host, binding: AmqpBindingBody) => {
  const { arguments: given, destination, destinationKind, routingKey, source } = binding
  const fields = { source, vhost, destination, destination_type: destinationKind, routing_key: routingKey, arguments: given }
  return Object.assign({}, fields)
}

const bindingOf = (host: Host, binding: AmqpBindingBody) =>
  Object.assign(bindingFields(host, binding), { properties_key: propertiesKey(binding) })

const toDefault = ({ name }: { readonly name: string }): AmqpBindingBody => ({
  source: "",
  destination: name,
  destinationKind: "queue",
  routingKey: name,
  arguments: {}
})

/** With those that every queue has to the default exchange. */
const find = (host: Host, { destinationKind, ...names }: Ends) =>
  Effect.gen(function* () {
    const { destination, source = "" } = names
    const stored = yield* host.bindings(names)
    const queues: Items<{ readonly name: string }> =
      source !== "" || destinationKind === "exchange"
        ? Stream.empty
        : destination === undefined
          ? yield* host.named(queuesPath)
          : Stream.succeed(yield* queueNamed(host, destination))
    return Stream.concat(
      Stream.map(queues, toDefault),
      destinationKind === undefined ? stored : Stream.filter(stored, (one) => one.destinationKind === destinationKind)
    )
  })

const list = (host: Host, ends: Ends = {}) =>
  Effect.map(
    find(host, ends),
    Stream.map((one) => bindingOf(host, one))
  )

const endsOf = (request: ViewRequest) =>
  Effect.gen(function* () {
    const [kind, destination] = [request.part("kind"), request.part("destination")]
    if (kind !== "q" && kind !== "e") return yield* notFound(kind)
    const source = exchangeName(request.part("source"))
    return kind === "q"
      ? ({ source, destination, destinationKind: "queue" } as const)
      : ({ source, destination: exchangeName(destination), destinationKind: "exchange" } as const)
  })

const named = (request: ViewRequest) =>
  Effect.gen(function* () {
    const key = request.part("key")
    const all = yield* collected(yield* find(request.host, yield* endsOf(request)))
    // Some clients put the key into the path without escaping it again.
    const binding =
      all.find((one) => propertiesKey(one) === key) ?? all.find((one) => decodeURIComponent(propertiesKey(one)) === key)
    return binding ?? (yield* notFound(key))
  })

const PostBody = Schema.Struct({
  routing_key: nullAsDefault(Schema.String, ""),
  arguments: table
})

const ofExchange = (request: ViewRequest, ends: (name: string) => Ends) =>
  Effect.flatMap(exchangeNamed(request.host, request.part("name")), ({ name }) => list(request.host, ends(name)))

export const bindingRoutes: ViewRoutes = {
  "GET /bindings": (request) => request.itemsOfHosts(list),
  "GET /bindings/:vhost": (request) => list(request.host),
  "GET /queues/:vhost/:name/bindings": (request) =>
    list(request.host, { destination: request.part("name"), destinationKind: "queue" }),
  "GET /exchanges/:vhost/:name/bindings/source": (request) => ofExchange(request, (source) => ({ source })),
  "GET /exchanges/:vhost/:name/bindings/destination": (request) =>
    ofExchange(request, (destination) => ({ destination, destinationKind: "exchange" })),
  "GET /bindings/:vhost/e/:source/:kind/:destination": (request) =>
    Effect.flatMap(endsOf(request), (ends) => list(request.host, ends)),
  "POST /bindings/:vhost/e/:source/:kind/:destination": (request) =>
    Effect.gen(function* () {
      const given = yield* bodyOf(PostBody)
      const binding = { ...(yield* endsOf(request)), routingKey: given.routing_key, arguments: given.arguments }
      yield* request.host.call("POST", "/amqp/bindings", binding)
      const location = `${escaped(binding.destination)}/${escaped(propertiesKey(binding))}`
      return HttpServerResponse.empty({ status: 201, headers: { location } })
    }),
  "GET /bindings/:vhost/e/:source/:kind/:destination/:key": (request) =>
    Effect.map(named(request), (one) => bindingOf(request.host, one)),
  "DELETE /bindings/:vhost/e/:source/:kind/:destination/:key": (request) =>
    deleted(Effect.flatMap(named(request), (binding) => request.host.call("POST", "/amqp/bindings/delete", binding)))
}
