/**
 * Typed request and reply. Requests wait in an AMQP queue, which the servers of the endpoint share.
 */
import type * as Duration from "effect/Duration"
import type { Effect } from "effect/Effect"
import type { Codec, SchemaError } from "effect/Schema"
import type { ClientError, RequestFailed } from "./ClientError.js"
import type { HandlerOptions } from "./WorkQueue.js"

export interface EndpointSchemas<Request, RequestJson, Success, SuccessJson, Failure, FailureJson> {
  readonly request: Codec<Request, RequestJson>
  readonly success: Codec<Success, SuccessJson>
  /** The errors that a handler may pass to its caller. Default: none. */
  readonly failure?: Codec<Failure, FailureJson>
}

export interface CallOptions {
  /** A request that no server has taken by then expires. Default: the client's `timeout`. */
  readonly timeout?: Duration.Input
}

export interface Endpoint<Request, Success, Failure = never> {
  readonly name: string
  /** Sends the request once. After `Unavailable`, a handler may or may not have run. */
  readonly call: (request: Request, options?: CallOptions) => Effect<Success, Failure | SchemaError | RequestFailed | ClientError>
  /** Answers requests until it is interrupted. If a server is lost, another one gets the requests that it had not answered. */
  readonly serve: <R>(
    handler: (request: Request) => Effect<Success, Failure, R>,
    options?: HandlerOptions
  ) => Effect<never, ClientError, R>
}
