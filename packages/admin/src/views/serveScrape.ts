/**
 * Serves a `ScrapeEndpoint`. Like `/metrics`, it needs no login, and adds up the processes of this node.
 */
import { requestListenerOf } from "../http/requestListenerOf.js"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as Effect from "effect/Effect"
import { AdminCaller } from "../AdminCaller.js"
import { notFound } from "../http/AdminRequest.js"
import { AdminServer, type ApiApp, withErrors } from "../AdminServer.js"
import type { ScrapeEndpoint } from "../protocols/AdminView.js"
import { NodeState } from "../NodeState.js"
import { sumMetrics } from "../monitoring/sumFigures.js"
import { bodyOf, requestOf } from "../forwarding/forwardedHttp.js"
import { textOf } from "../forwarding/longAnswers.js"

/** `api`: the admin API of this process, without its guard. */
export const serveScrape = (endpoint: ScrapeEndpoint, api: ApiApp) =>
  Effect.gen(function* () {
    const { listen } = yield* AdminServer
    const state = yield* NodeState
    const app = Effect.gen(function* () {
      const { method, url } = yield* HttpServerRequest.HttpServerRequest
      if (method !== "GET" && method !== "HEAD") return yield* notFound(`there is no ${method} ${url}`)
      const path = `/api/v1${yield* endpoint.pathOf(url)}`
      const own = yield* api.pipe(
        // A scrape must not wait for the leader of the metadata.
        Effect.provideService(AdminCaller, { role: "viewer", user: undefined, isWatching: true }),
        Effect.provideService(HttpServerRequest.HttpServerRequest, requestOf("GET", path, ""))
      )
      const others = yield* state.ofProcesses?.(path) ?? Effect.succeed([])
      if (others.length === 0) return own
      const text = sumMetrics([textOf({ body: yield* Effect.promise(() => bodyOf(own)) }), ...others])
      return HttpServerResponse.text(text, { contentType: own.headers["content-type"] ?? "text/plain" })
    })
    const handler = yield* requestListenerOf(withErrors(app))
    yield* listen(endpoint.listener, endpoint.title, handler)
  })
