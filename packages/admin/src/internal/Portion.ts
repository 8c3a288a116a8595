/**
 * A JSON answer, read one portion at a time. A list of a million objects has over 100 MiB, so a portion is only computed when its reader
 * asks for it. The reader is a client's connection, another node or a view.
 *
 * An answer that fits into its first portion is an ordinary response. A longer one is a response with a stream, whose status is sent
 * before the rest is known. A reader may stop at any point, and then releases the answer.
 */
import * as HttpServerResponse from "@effect/platform/HttpServerResponse"
import { inSteps } from "@effectmq/schemas/Ticks"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"

export interface Portion {
  readonly body: string | Uint8Array
  /** Computes the following portion, and must run at most once. It is absent in the last portion. */
  readonly next?: Effect.Effect<Portion> | undefined
  /** Frees what other nodes hold for the rest of the answer. Without it, they do so after `unreadMsMax`. */
  readonly release?: Effect.Effect<void> | undefined
}

/** Every portion but the last has at least this size. */
export const portionBytes = 256 * 1024

/** An answer is dropped if its reader takes nothing for so long. */
export const unreadMsMax = 30_000

const contentType = "application/json"

export const bytesOf = ({ body }: Portion): Uint8Array => (typeof body === "string" ? Buffer.from(body) : body)

/** A failure in a later portion is a defect, because it can no longer become a status. */
export const firstPortionOf = <E>(parts: Stream.Stream<Uint8Array, E>): Effect.Effect<Portion, E> =>
  Effect.gen(function* () {
    const scope = yield* Scope.make()
    const release = Scope.close(scope, Exit.void)
    const pull = yield* Scope.extend(Stream.toPull(parts), scope)
    const pullUnlessEnded = Effect.catchAll(pull, (error) =>
      Option.isNone(error) ? Effect.succeed(undefined) : Effect.fail(error.value)
    )
    const portion: Effect.Effect<Portion, E> = Effect.gen(function* () {
      const taken: Array<Uint8Array> = []
      for (let size = 0; size < portionBytes; ) {
        const parts = yield* pullUnlessEnded
        if (parts === undefined) return { body: Buffer.concat(taken) }
        for (const part of parts) {
          taken.push(part)
          size += part.length
        }
      }
      return { body: taken.length === 1 ? taken[0] : Buffer.concat(taken), next: Effect.orDie(portion), release }
    })
    return yield* Effect.onError(portion, () => release)
  })

const streamOf = (first: Portion): Stream.Stream<Uint8Array> =>
  Stream.unfoldEffect(Effect.succeed(first) as Portion["next"], (next) =>
    next === undefined ? Effect.succeedNone : Effect.map(next, (portion) => Option.some([bytesOf(portion), portion.next]))
  ).pipe(Stream.ensuring(first.release ?? Effect.void))

export const responseOf = (first: Portion, options: Pick<HttpServerResponse.Options, "status" | "headers"> = {}) =>
  first.next === undefined
    ? HttpServerResponse.uint8Array(bytesOf(first), { ...options, contentType })
    : HttpServerResponse.stream(streamOf(first), { ...options, contentType })

/** The bytes of a long JSON answer. It returns undefined for any other response, such as a file or a stream of events. */
export const longBodyOf = ({ body }: HttpServerResponse.HttpServerResponse): Stream.Stream<Uint8Array> | undefined =>
  body._tag === "Stream" && body.contentType === contentType ? Stream.orDie(body.stream) : undefined

/** As `Buffer.concat`. */
function* concat(parts: ReadonlyArray<Uint8Array>): Generator<undefined, Buffer> {
  const whole = Buffer.allocUnsafe(parts.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  for (const part of parts) {
    whole.set(part, at)
    at += part.length
    yield
  }
  return whole
}

/** Reads all further portions into this one, for a reader that needs the answer at once. */
export const whole = <A extends Portion>(first: A): Effect.Effect<A> =>
  Effect.gen(function* () {
    if (first.next === undefined) return first
    const parts = yield* Stream.runCollect(streamOf(first))
    return { ...first, body: yield* inSteps(() => concat([...parts])), next: undefined }
  })

/** The same for a response. */
export const wholeResponseOf = (response: HttpServerResponse.HttpServerResponse) => {
  const long = longBodyOf(response)
  if (long === undefined) return Effect.succeed(response)
  return Effect.map(Effect.flatMap(firstPortionOf(long), whole), (all) =>
    responseOf(all, { status: response.status, headers: response.headers })
  )
}
