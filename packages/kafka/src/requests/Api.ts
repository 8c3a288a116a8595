/**
 * How an API is answered: its table and its handler, together in one file of `apis/`. `Apis.ts` lists them all.
 *
 *     const table = new ApiTable({ key: 18, name: "ApiVersions", ... })
 *
 *     export const apiVersions = apiWith(table, Topics, (request, call, topics) => ({ ... }))
 *
 * The handler is made once for each server, from the services it needs; what all of them need together is what the server's Layer needs.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type { ApiTable, RequestOf, ResponseOf } from "../codec/ApiTable.js"
import type { Fields } from "../codec/Struct.js"
import type { PendingAnswer } from "./PendingAnswer.js"
import type { Client, Session } from "../sessions/Session.js"

/** One request, as its handler sees it. */
export interface Call {
  readonly version: number
  /** As the client calls itself; "" where it does not. */
  readonly clientId: string
  readonly session: Session
  /** Whose connection it is; not there yet for what may be asked before the login. */
  readonly client: Client
  /** A line about this client, at most once a minute for each message. */
  log(level: "info" | "warn", message: string, fields: Record<string, unknown>): void
}

/**
 * Answers one request; errors are codes in the answer. The answer may come at once, as an Effect, which is interrupted where the client
 * goes away, or as a `PendingAnswer`. undefined: this request gets no answer.
 *
 * The requests of a connection are handled one after the other, as Kafka does it: the next begins when this one is answered.
 */
export type Handler<Table> = (request: RequestOf<Table>, call: Call) => Answer<ResponseOf<Table>>

export type Answer<A> = A | undefined | PendingAnswer<A> | Effect.Effect<A | undefined>

export interface ApiOptions {
  /** May be asked before the client has shown who it is. */
  readonly beforeLogin?: boolean
  /** One request may begin before the one before it is answered, where that is of the same API; answers keep their order. */
  readonly overlaps?: boolean
}

export interface Api<out R = unknown> {
  readonly table: ApiTable
  readonly make: Effect.Effect<Handler<ApiTable>, never, R>
  readonly options: ApiOptions
}

export const api = <Req extends Fields, Res extends Fields, R = never>(
  table: ApiTable<Req, Res>,
  make: Effect.Effect<Handler<ApiTable<Req, Res>>, never, R>,
  options: ApiOptions = {}
): Api<R> => ({
  table: table as unknown as ApiTable,
  make: make as unknown as Effect.Effect<Handler<ApiTable>, never, R>,
  options
})

/** A handler that needs nothing but the request. */
export const plainApi = <Req extends Fields, Res extends Fields>(
  table: ApiTable<Req, Res>,
  handler: Handler<ApiTable<Req, Res>>,
  options: ApiOptions = {}
): Api<never> => api(table, Effect.succeed(handler), options)

/** A handler that also needs services, which are looked up once for each server. */
export const apiWith = <Req extends Fields, Res extends Fields, Services, R>(
  table: ApiTable<Req, Res>,
  lookUp: Effect.Effect<Services, never, R>,
  handler: (request: RequestOf<ApiTable<Req, Res>>, call: Call, services: Services) => ReturnType<Handler<ApiTable<Req, Res>>>,
  options: ApiOptions = {}
): Api<R> =>
  api(
    table,
    Effect.map(lookUp, (services) => (request, call) => handler(request, call, services)),
    options
  )

/** All that the server answers; the server itself gives it to the handlers. */
export class KnownApis extends Context.Service<KnownApis, { readonly tables: ReadonlyArray<ApiTable> }>()(
  "@effectmq/kafka/KnownApis"
) {}
