/**
 * Keeps the API truthful on a server whose user has replaced parts or left out protocols.
 */
import { warningHeader } from "@effectmq/schemas/admin/AdminError"
import * as Effect from "effect/Effect"
import type { RouteNotFound } from "effect/http/HttpServerError"
import { HttpServerRequest } from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { NodeState } from "../NodeState.js"
import { AdminError } from "./AdminRequest.js"
import type { Responder } from "./dispatch.js"
import type { Routes } from "./Routes.js"

/** A resource is the first segment of a path below `/api/v1`. */
const resourceOf = (url: string): string => url.split(/[/?]/)[3] ?? ""

const resourcesByProtocol = {
  MQTT: /^(disconnects|sessions|subscriptions|slow-subscribers)$/,
  Kafka: /^(groups|partitions)$/,
  AMQP: /^amqp(-|$)/,
  RocketMQ: /^(rocketmq-groups|access-keys)$/
}

export const protocolOfResource = (resource: string): string | undefined =>
  Object.entries(resourcesByProtocol).find(([, pattern]) => pattern.test(resource))?.[0]

const warnings = [
  {
    part: "Authenticator",
    resources: ["users", "devices", "password-policy", "access-keys"],
    text: "the broker has an authenticator of its own, so the users that are stored here can log in only if it accepts them"
  },
  {
    part: "Bans",
    resources: ["bans"],
    text: "the broker has a part of its own for bans, which may ignore those that are stored here"
  },
  {
    part: "TenantQuotas",
    resources: ["tenants"],
    text: "the broker has a part of its own for quotas, which may ignore those that are stored here"
  },
  {
    part: "Tenancy",
    resources: ["tenants"],
    text: "the broker has a part of its own that decides which tenant a client belongs to"
  }
]

/** Adds a warning to the answers about data that a replaced part may ignore. */
export const withPartWarnings = <E, R>(app: Responder<E, R>) =>
  Effect.gen(function* () {
    const { replacedParts = [] } = yield* NodeState
    const resource = resourceOf((yield* HttpServerRequest).url)
    const texts = warnings.flatMap(({ part, resources, text }) =>
      replacedParts.includes(part) && resources.includes(resource) ? [text] : []
    )
    const response = yield* app
    return texts.length === 0 ? response : HttpServerResponse.setHeader(response, warningHeader, texts.join("; "))
  })

/** Names the protocol that a route needs, if the node has none of that protocol's routes. */
export const explainNotFound = (routes: Routes, error: RouteNotFound): AdminError | RouteNotFound => {
  const protocol = protocolOfResource(resourceOf(error.request.url))
  if (protocol === undefined || Object.keys(routes).some((route) => protocolOfResource(route.split("/")[1]) === protocol))
    return error
  return new AdminError({ status: 404, error: "NotFound", message: `this broker does not serve ${protocol}` })
}
