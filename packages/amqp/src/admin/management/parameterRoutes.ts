/** `/api/parameters`, `/api/shovels`, `/api/global-parameters` and `/api/cluster-name`. */
import { badRequest, notFound } from "@effectmq/admin/http/AdminRequest"
import { AmqpArguments } from "@effectmq/schemas/admin/Amqp"
import { type AmqpParameter, type AmqpShovel, PutAmqpParameterBody } from "@effectmq/schemas/admin/AmqpCluster"
import type { ConnectorView } from "@effectmq/schemas/admin/Rules"
import { clusterNameParameter } from "@effectmq/schemas/metadata/AmqpLimits"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { shownValue } from "../ShovelsResource.js"
import { limitsOf, setLimits } from "./hostRoutes.js"
import {
  type Answer,
  bodyOf,
  deleted,
  escaped,
  integer,
  put,
  unlessMissing,
  type ViewRequest,
  type ViewRoutes
} from "./ViewRequest.js"

const named = <A extends { readonly name: string }>(request: ViewRequest, all: Answer<ReadonlyArray<A>>): Answer<A> =>
  Effect.flatMap(all, (items) => {
    const item = items.find(({ name }) => name === request.part("name"))
    return item === undefined ? notFound("there is no such parameter") : Effect.succeed(item)
  })

const shovelsOf = (request: ViewRequest) =>
  Effect.gen(function* () {
    const tenants = new Set((yield* request.tenants).map(({ tenant }) => tenant))
    return (yield* request.call<ReadonlyArray<AmqpShovel>>("GET", "/amqp-shovels")).filter(({ tenant }) => tenants.has(tenant))
  })

/** The parameters that match the virtual host and the component, if the path names them. */
export const parametersOf = (request: ViewRequest) =>
  Effect.map(Effect.all([shovelsOf(request), limitsOf(request)]), ([shovels, limits]) =>
    [
      ...shovels.map(({ name, tenant, value }) => ({ component: "shovel", name, vhost: request.vhostOf(tenant), value })),
      ...limits.map((limit) => ({ component: "vhost-limits", name: "limits", ...limit }))
    ].filter(({ component }) => component === (request.params["component"] ?? component))
  )

const parameter = (request: ViewRequest) => named(request, parametersOf(request))

const shovelPath = (request: ViewRequest) => `/amqp-shovels/${escaped(request.part("name"))}`

const putShovel = (request: ViewRequest) =>
  Effect.gen(function* () {
    const { value } = yield* bodyOf(Schema.Struct({ value: AmqpArguments }))
    yield* request.tenants
    if ((yield* unlessMissing(request.host.get("/connectors"))) === undefined)
      return yield* badRequest("shovels need connectors, which this broker does not run")
    yield* request.host.call("PUT", shovelPath(request), { value })
  })

const noLimits = { "max-connections": -1, "max-queues": -1 }

const putLimits = (request: ViewRequest) =>
  Effect.flatMap(bodyOf(Schema.Struct({ value: Schema.Record(Schema.String, integer) })), ({ value }) =>
    setLimits(request, { ...noLimits, ...value })
  )

const putParameter = (request: ViewRequest) => {
  const component = request.part("component")
  if (component === "shovel") return put(parameter(request), putShovel(request))
  if (component === "vhost-limits" && request.part("name") === "limits") return put(parameter(request), putLimits(request))
  return Effect.fail(badRequest(`parameters of the component ${component} are not supported`))
}

const deleteParameter = (request: ViewRequest) =>
  Effect.flatMap(parameter(request), ({ component }) =>
    deleted(component === "shovel" ? request.host.call("DELETE", shovelPath(request)) : setLimits(request, noLimits))
  )

const statusOf = (request: ViewRequest, shovel: AmqpShovel, node: string, connector: ConnectorView | undefined) => {
  const value = shownValue(shovel.value)
  const reason = connector === undefined ? undefined : connector.options.isPaused === true ? "paused" : connector.status.problem
  const ends = ["src", "dest"].flatMap((side) =>
    ["uri", "protocol", "queue", "exchange", "exchange-key"].map((key) => [
      `${side}_${key.replace("-", "_")}`,
      [value[`${side}-${key}`]].flat()[0] ?? (key === "protocol" ? "amqp091" : undefined)
    ])
  )
  return {
    name: shovel.name,
    vhost: request.vhostOf(shovel.tenant),
    node,
    type: "dynamic",
    state: connector === undefined ? "starting" : reason === undefined ? "running" : "terminated",
    reason,
    forwarded: connector?.status.sent,
    remaining: "unlimited",
    remaining_unacked: "unlimited",
    ...Object.fromEntries(ends)
  }
}

const shovelStatus = (request: ViewRequest) =>
  Effect.gen(function* () {
    const { node } = yield* request.overview
    const shovels = yield* shovelsOf(request)
    const connectors = new Map<string, ConnectorView>()
    for (const tenant of new Set(shovels.map(({ connector }) => connector.tenant))) {
      const views = yield* unlessMissing(
        request.call<ReadonlyArray<ConnectorView>>("GET", `/connectors?tenant=${escaped(tenant)}`)
      )
      for (const view of views ?? []) connectors.set(`${tenant}/${view.name}`, view)
    }
    return shovels.map((one) => statusOf(request, one, node, connectors.get(`${one.connector.tenant}/${one.connector.name}`)))
  })

export const globalParameters = ({ call }: ViewRequest) => call<ReadonlyArray<AmqpParameter>>("GET", "/amqp-parameters")
const globalParameter = (request: ViewRequest) => named(request, globalParameters(request))
const globalPath = (name: string) => `/amqp-parameters/${escaped(name)}`

export const parameterRoutes: ViewRoutes = {
  "GET /parameters": parametersOf,
  "GET /parameters/:component": parametersOf,
  "GET /parameters/:component/:vhost": parametersOf,
  "GET /parameters/:component/:vhost/:name": parameter,
  "PUT /parameters/:component/:vhost/:name": putParameter,
  "DELETE /parameters/:component/:vhost/:name": deleteParameter,

  "GET /shovels": shovelStatus,
  "GET /shovels/:vhost": shovelStatus,
  "GET /shovels/vhost/:vhost/:name": (request) =>
    Effect.map(named(request, shovelsOf(request)), ({ name, value }) => ({
      component: "shovel",
      name,
      vhost: request.host.vhost,
      value
    })),
  "DELETE /shovels/vhost/:vhost/:name": (request) => deleted(request.host.call("DELETE", shovelPath(request))),
  "DELETE /shovels/vhost/:vhost/:name/restart": (request) => deleted(request.host.call("POST", `${shovelPath(request)}/restart`)),

  "GET /global-parameters": globalParameters,
  "GET /global-parameters/:name": globalParameter,
  "PUT /global-parameters/:name": (request) =>
    Effect.flatMap(bodyOf(PutAmqpParameterBody), ({ value }) =>
      put(globalParameter(request), request.call("PUT", globalPath(request.part("name")), { value }))
    ),
  "DELETE /global-parameters/:name": (request) => deleted(request.call("DELETE", globalPath(request.part("name")))),

  "GET /cluster-name": (request) => Effect.map(request.overview, ({ clusterName }) => ({ name: clusterName })),
  "PUT /cluster-name": (request) =>
    Effect.flatMap(bodyOf(Schema.Struct({ name: Schema.String })), ({ name }) =>
      deleted(request.call("PUT", globalPath(clusterNameParameter), { value: name }))
    )
}
