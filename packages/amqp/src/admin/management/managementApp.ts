/**
 * Finds the route of a request to the management API, and words refusals as RabbitMQ does.
 */
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { AdminError, badRequest, notFound, ok } from "@effectmq/admin/http/AdminRequest"
import type { ViewApp } from "@effectmq/admin/protocols/AdminView"
import type { Caller } from "@effectmq/schemas/admin/SignIn"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import { bindingRoutes } from "./bindingRoutes.js"
import { connectionRoutes } from "./connectionRoutes.js"
import { definitionRoutes } from "./definitionRoutes.js"
import { exchangeRoutes } from "./exchangeRoutes.js"
import { healthRoutes } from "./healthRoutes.js"
import { hostRoutes } from "./hostRoutes.js"
import { listResponse, withColumns } from "./listResponse.js"
import { messageRoutes } from "./messageRoutes.js"
import { nodeRoutes } from "./nodeRoutes.js"
import { parameterRoutes } from "./parameterRoutes.js"
import { policyRoutes } from "./policyRoutes.js"
import { queueRoutes } from "./queueRoutes.js"
import { userRoutes } from "./userRoutes.js"
import { isItems, ViewRequest } from "./ViewRequest.js"

/** The first that fits counts. */
const routes = [
  nodeRoutes,
  healthRoutes,
  parameterRoutes,
  hostRoutes,
  userRoutes,
  queueRoutes,
  exchangeRoutes,
  messageRoutes,
  bindingRoutes,
  policyRoutes,
  connectionRoutes,
  definitionRoutes
]
  .flatMap((some) => Object.entries(some))
  .map(([route, handle]) => {
    const [method, path = ""] = route.split(" ")
    return { method, parts: path.split("/"), handle }
  })

export const managementRouteNames: ReadonlyArray<string> = routes.map(({ method, parts }) => `${method} ${parts.join("/")}`)

const fits = (parts: ReadonlyArray<string>, given: ReadonlyArray<string>): boolean =>
  parts.length === given.length && parts.every((part, at) => part.startsWith(":") || part === given[at])

/** `columns`, `sort` and `name` are gone through for each item of a list. */
const queryLengthMax = 4096
const columnsMax = 100

/** RabbitMQ words it otherwise if what a PUT or POST needs is missing. */
const notFoundForChange = "not_found"

const refusal = ({ error: name, message, status }: AdminError) => {
  const answer = (code: number, error: string, reason = message, headers = {}) =>
    HttpServerResponse.jsonUnsafe({ error, reason }, { status: code, headers })
  if (name === notFoundForChange) return answer(404, name)
  if (status === 404) return answer(404, "Object Not Found", "Not Found")
  if (status === 401 || status === 403) {
    return answer(401, "not_authorised", message, { "www-authenticate": 'Basic realm="RabbitMQ Management"' })
  }
  // The rest of a body that was not read must not be taken for the next request.
  if (status === 413) return answer(400, "bad_request", message, { connection: "close" })
  if (status === 405) return answer(405, "method_not_allowed")
  if (status === 429) return answer(429, "too_many_requests")
  if (status === 500) return answer(500, "Internal Server Error")
  return status === 503 ? answer(503, "service_unavailable") : answer(400, "bad_request")
}

export const managementApp = (settings: Settings): ViewApp => ({
  refusal,
  answer: (call, list) =>
    Effect.gen(function* () {
      const caller = yield* call<Caller>("GET", "/sign-in")
      const { method, url } = yield* HttpServerRequest.HttpServerRequest
      const [path = ""] = url.split("?", 1)
      if (!path.startsWith("/api/")) return yield* notFound(path)
      const given = yield* Effect.try({
        try: () =>
          path
            .slice("/api".length)
            .replace(/\/{1,2}$/, "")
            .split("/")
            .map(decodeURIComponent),
        catch: () => badRequest("the path is not escaped properly")
      })
      const fitting = routes.filter(({ parts }) => fits(parts, given))
      const route = fitting.find((one) => one.method === (method === "HEAD" ? "GET" : method))
      if (fitting.length === 0) return yield* notFound(path)
      if (route === undefined)
        return yield* new AdminError({ status: 405, error: "NotAllowed", message: `${method} is not allowed here` })
      const params = route.parts.flatMap((part, at) => (part.startsWith(":") ? [[part.slice(1), given[at]]] : []))
      const query = new URLSearchParams(url.slice(path.length))
      if (url.length - path.length > queryLengthMax || (query.get("columns") ?? "").split(",").length > columnsMax)
        return yield* badRequest(`a query may have ${queryLengthMax} characters and ${columnsMax} columns`)
      const result = yield* Effect.mapError(
        route.handle(new ViewRequest(call, list, caller, settings, Object.fromEntries(params), query)),
        (error) =>
          error.status === 404 && (method === "PUT" || method === "POST")
            ? new AdminError({ status: 404, error: notFoundForChange, message: error.message })
            : error
      )
      if (HttpServerResponse.isHttpServerResponse(result)) return result
      return Array.isArray(result) || isItems(result) ? yield* listResponse(result, query) : ok(withColumns(result, query))
    })
})
