/**
 * Answers requests from a list of Effect's routes.
 *
 * Effect's `HttpRouter` is one service that Layers fill, and its errors are untyped. The admin API gets its routes from the protocols that have
 * started, and must answer every error as JSON, so it keeps the routes as values and uses only the router's matcher.
 */
import * as Effect from "effect/Effect"
import * as FindMyWay from "effect/http/FindMyWay"
import * as HttpRouter from "effect/http/HttpRouter"
import { RouteNotFound } from "effect/http/HttpServerError"
import { HttpServerRequest, ParsedSearchParams } from "effect/http/HttpServerRequest"
import type { HttpServerResponse } from "effect/http/HttpServerResponse"

/** An effect that answers the current request. */
export type Responder<E = never, R = never> = Effect.Effect<HttpServerResponse, E, R | HttpServerRequest>

type AnyRoute = HttpRouter.Route<unknown, unknown>
type ErrorOf<Route extends AnyRoute> = HttpRouter.Route.Error<Route>
type NeedsOf<Route extends AnyRoute> = HttpRouter.Route.Context<Route>

/** The routes of a list have different errors and needs. This is the type that covers them all. */
type Widest<Route extends AnyRoute> = HttpRouter.Route<ErrorOf<Route>, NeedsOf<Route>>

/** Applies the same middleware to the handler of each route. */
export const wrapHandlers = <Route extends AnyRoute, E, R>(
  routes: ReadonlyArray<Route & Widest<Route>>,
  wrap: (handler: Widest<Route>["handler"]) => Effect.Effect<HttpServerResponse, E, R>
): ReadonlyArray<HttpRouter.Route<E, Exclude<R, HttpRouter.Provided>>> =>
  routes.map(({ handler, method, path, uninterruptible }: Widest<Route>) =>
    HttpRouter.route(method, path, wrap(handler), { uninterruptible })
  )

export interface DispatchOptions {
  /** The start of every path. A handler sees the request's URL without it. */
  readonly prefix?: string
  /** The limit on the characters of a path parameter. Default 100. */
  readonly parameterLengthMax?: number
}

/** A `HEAD` request is answered by the `GET` route. A client that disconnects interrupts the handler. */
export const dispatch = <Route extends AnyRoute>(
  routes: ReadonlyArray<Route & Widest<Route>>,
  { parameterLengthMax = 100, prefix = "" }: DispatchOptions = {}
): Responder<ErrorOf<Route> | RouteNotFound, NeedsOf<Route>> => {
  const build = () => {
    const built = FindMyWay.make<Widest<Route>>({ maxParamLength: parameterLengthMax })
    for (const route of routes) {
      const { path } = HttpRouter.prefixRoute(route, prefix)
      if (route.method === "*") built.all(path, route)
      else built.on(route.method, path, route)
    }
    return built
  }
  // The first request builds the matcher, so the start of a node does not pay for it.
  let matcher: ReturnType<typeof build> | undefined
  return Effect.flatMap(HttpServerRequest, (request): Responder<ErrorOf<Route> | RouteNotFound, NeedsOf<Route>> => {
    const { method, url } = request
    matcher ??= build()
    const found = matcher.find(method, url) ?? (method === "HEAD" ? matcher.find("GET", url) : undefined)
    if (found === undefined) return Effect.fail(new RouteNotFound({ request }))
    const { handler: route, params, searchParams } = found
    // Providing a whole context would copy all of the node's services for each request.
    return (route.uninterruptible ? route.handler : Effect.interruptible(route.handler)).pipe(
      Effect.provideService(HttpRouter.RouteContext, { route, params }),
      Effect.provideService(ParsedSearchParams, searchParams),
      Effect.provideService(HttpServerRequest, prefix === "" ? request : request.modify({ url: url.slice(prefix.length) || "/" }))
    )
  })
}
