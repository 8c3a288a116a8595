/**
 * Another product's HTTP API as a view of ours, on ports of its own. A view knows nothing but the admin API: each of its calls passes the
 * guard with the credentials and the address of its client, so logins, roles, audit and the way to other nodes are the same.
 */
import type { Responder } from "../http/dispatch.js"
import type * as HttpServerResponse from "effect/http/HttpServerResponse"
import type * as Effect from "effect/Effect"
import type * as Stream from "effect/Stream"
import type { AdminError } from "../http/AdminRequest.js"

/** `path` is below `/api/v1`. Answers the parsed JSON, and fails with the refusal. */
export type AdminCall = <A = unknown>(method: string, path: string, body?: unknown) => Effect.Effect<A, AdminError>

/** The items of a list that may be long. Each run of the stream is one `GET`, whose answer is read as the items are taken. */
export type AdminList = <A = unknown>(path: string) => Stream.Stream<A, AdminError>

export interface ViewApp {
  answer(call: AdminCall, list: AdminList): Responder<AdminError>
  refusal(error: AdminError): HttpServerResponse.HttpServerResponse
}

export interface ViewListener {
  /** Of the listener, and the beginning of its keys: `amqp.http`. */
  readonly name: string
  readonly host: string
  readonly port: number
  /** It has the certificate of the admin API, and is not opened without one. */
  readonly isTls: boolean
  /** False: the node starts without it if its port is taken. */
  readonly isRequired: boolean
}

/** Metrics under another product's names, on a port of their own and without a login. */
export interface ScrapeEndpoint {
  readonly title: string
  readonly listener: ViewListener
  /** The path below `/api/v1` that answers a scrape of this URL. */
  pathOf(url: string): Effect.Effect<string, AdminError>
}

export interface AdminView {
  /** For messages. */
  readonly title: string
  readonly listeners: ReadonlyArray<ViewListener>
  /** The `user:password` that its clients send by default. It counts as no login, unless there is such a user. */
  readonly defaultLogin?: string
  /** Called for each request, so that nothing is loaded before the first. */
  load(): Promise<ViewApp>
}
