/**
 * Typed request and reply. Requests wait in an AMQP queue, which the servers of the endpoint share.
 */
import type { Input as DurationInput } from "effect/Duration"
import type { Effect } from "effect/Effect"
import type { SchemaError as ParseError } from "effect/Schema"
import type { Codec as Schema } from "effect/Schema"
import type { ClientError, RequestFailed } from "./ClientError.js"
import type { HandlerOptions } from "./WorkQueue.js"

export interface EndpointSchemas<Request, RequestJson, Success, SuccessJson, Failure, FailureJson> {
  readonly request: Schema<Request, RequestJson>
  readonly success: Schema<Success, SuccessJson>
  /** The errors that a handler may pass to its caller. Default: none. */
  readonly failure?: Schema<Failure, FailureJson>
}

export interface CallOptions {
  /** A request that no server has taken by then expires. Default: the client's `timeout`. */
  readonly timeout?: DurationInput
}

export interface Endpoint<Request, Success, Failure = never> {
  readonly name: string
  /** Sends the request once. After `Unavailable`, a handler may or may not have run. */
  readonly call: (request: Request, options?: CallOptions) => Effect<Success, Failure | ParseError | RequestFailed | ClientError>
  /** Answers requests until it is interrupted. If a server is lost, another one gets the requests that it had not answered. */
  readonly serve: <R>(
    handler: (request: Request) => Effect<Success, Failure, R>,
    options?: HandlerOptions
  ) => Effect<never, ClientError, R>
}
