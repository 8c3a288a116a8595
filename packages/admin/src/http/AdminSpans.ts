/**
 * Spans of admin calls, by OpenTelemetry's conventions for HTTP servers. They name the route, never the path or the query.
 */
import type { Responder } from "./dispatch.js"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import { formatTraceparent, parseTraceparent, traceparentName } from "@effectmq/metrics/tracing/core/Traceparent"
import { CurrentSpan, Spans, traced } from "@effectmq/metrics/tracing/Spans"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"

const prefix = "/api/v1"

/** `routes` are such as `PUT /users/:name`. One without a parameter goes first. */
const routeOf = (routes: ReadonlyArray<string>, method: string, url: string): string | undefined => {
  const asked = `${method} ${url.replace(/\?.*/s, "").slice(prefix.length)}`
  const parts = asked.split("/")
  const resource = `${parts[0]}/${parts[1]}`
  const fits = (route: string) => {
    if (!route.startsWith(resource)) return false
    const wanted = route.split("/")
    return wanted.length === parts.length && wanted.every((part, at) => part.startsWith(":") || part === parts[at])
  }
  const found = routes.includes(asked) ? asked : routes.find(fits)
  return found && prefix + found.slice(method.length + 1)
}

const outcome = (exit: Exit.Exit<{ readonly status: number }, unknown>) => {
  if (Exit.hasInterrupts(exit)) return { error: "interrupted" }
  const answer = Exit.isSuccess(exit) ? exit.value : Option.getOrElse(Cause.findErrorOption(exit.cause), () => ({ status: 500 }))
  // Only a route that is not found has none.
  const { status = 404 } = answer as { readonly status?: number }
  return { error: status >= 500 ? String(status) : undefined, attributes: { "http.response.status_code": status } }
}

const inSpan = <E, R>(app: Responder<E, R>, routes: ReadonlyArray<string>): Responder<E, R> =>
  Effect.flatMap(HttpServerRequest.HttpServerRequest, ({ headers, method, url }) => {
    const route = routeOf(routes, method, url)
    return traced(app, route === undefined ? method : `${method} ${route}`, {
      kind: "server",
      parent: parseTraceparent(headers[traceparentName]),
      attributes: { "http.request.method": method, "http.route": route },
      outcome
    })
  })

/** The search for the route is skipped while tracing is off. */
export const withSpans = <E, R>(app: Responder<E, R>, routes: ReadonlyArray<string>): Responder<E, R> => {
  const tracedApp = inSpan(app, routes)
  return Effect.flatMap(Spans, ({ isOn }) => (isOn ? tracedApp : app))
}

/** What goes along with a call that is passed to another node; undefined where it is not sampled. */
export const currentTraceparent: Effect.Effect<string | undefined> = Effect.map(CurrentSpan, (span) =>
  span?.sampled === true ? formatTraceparent(span) : undefined
)

/** The answer to such a call. */
export const tracedAnswer = <A extends { readonly status: number }>(
  answer: Effect.Effect<A>,
  traceparent: string | undefined
): Effect.Effect<A> => {
  const parent = parseTraceparent(traceparent)
  return parent === undefined
    ? answer
    : traced<A, never, never>(answer, "forwarded admin call", { kind: "server", parent, outcome })
}
