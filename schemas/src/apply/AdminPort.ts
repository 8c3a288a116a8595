/**
 * The one way in which `apply` and `export` reach a broker: calls of the admin API's declared routes, with the rights of the caller.
 */
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { AdminErrorBody } from "../admin/AdminError.js"
import type { RouteName } from "../admin/AdminRoutes.js"
import { answerSchemaOf } from "../admin/answerSchemaOf.js"
import { type AnswerOf, type AnyInput, requestLineOf, type RouteInput } from "../admin/RouteCall.js"
import { parseWithBigInts, stringifyWithBigInts } from "../json/ExactJson.js"

/** An invalid file, a change that is not possible, or a failed call of the admin API. */
export class ApplyError extends Data.TaggedError("ApplyError")<{
  readonly message: string
  /** The HTTP status, if the admin API has refused a call. */
  readonly status?: number | undefined
  /** The stable name of that refusal, such as `ConsentRequired`. */
  readonly error?: string | undefined
  readonly cause?: unknown
}> {}

/** Puts the subject of a failure before its message. */
export const about = (subject: string) =>
  Effect.mapError(
    ({ cause, error, message, status }: ApplyError) => new ApplyError({ message: `${subject}: ${message}`, status, error, cause })
  )

/** `prefer` is the header `Prefer`. */
export type AdminPort = <Name extends RouteName>(
  route: Name,
  input: RouteInput<Name> & { readonly prefer?: string | undefined }
) => Effect.Effect<AnswerOf<Name>, ApplyError>

export interface HttpCall {
  readonly method: string
  /** It begins with `/api/v1`, and includes the query. */
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | undefined
}

const decodeJson = <A>(schema: Schema.Codec<A, unknown>, text: string, status: number) =>
  Effect.try({
    try: () => Schema.decodeUnknownSync(schema)(text === "" ? undefined : parseWithBigInts(text)),
    catch: (cause) => new ApplyError({ message: `unexpected response from the admin API, with status ${status}`, status, cause })
  })

/** The port for any means of sending an HTTP request, such as `fetch` or a handler in the same process. */
export const adminPortOverHttp =
  (send: (call: HttpCall) => Effect.Effect<{ readonly status: number; readonly text: string }, ApplyError>): AdminPort =>
  (route, input) =>
    Effect.gen(function* () {
      const given: AnyInput = input
      const { method, path } = requestLineOf(route, given)
      const { status, text } = yield* send({
        method,
        path: `/api/v1${path}`,
        headers: { "content-type": "application/json", ...(input.prefer !== undefined && { prefer: input.prefer }) },
        body: given.body === undefined ? undefined : stringifyWithBigInts(given.body)
      })
      if (status >= 400) return yield* new ApplyError({ ...(yield* decodeJson(AdminErrorBody, text, status)), status })
      return yield* decodeJson(yield* answerSchemaOf(route), text, status)
    })

/** Turns the status 404 into undefined. */
export const unlessMissing = <A>(call: Effect.Effect<A, ApplyError>): Effect.Effect<A | undefined, ApplyError> =>
  Effect.catch(call, (error) => (error.status === 404 ? Effect.undefined : Effect.fail(error)))
