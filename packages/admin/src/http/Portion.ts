/**
 * A JSON answer, read one portion at a time. A list of a million objects has over 100 MiB, so a portion is only computed when its reader
 * asks for it. The reader is a client's connection, another node or a view.
 *
 * An answer that fits into its first portion is an ordinary response. A longer one is a response with a stream, whose status is sent
 * before the rest is known. A reader may stop at any point, and then releases the answer.
 *
 * Two rules keep the cost of an answer independent of the size of the heap:
 * - An answer of this node stays text until it reaches the socket. V8 runs a full collection for every 64 MiB of buffers that survive.
 * - A `Stream` carries a `LazyFragment`, never the fragment. V8 often allocates Effect's chunks in the old generation, where they keep
 *   their elements alive until the next full collection.
 */
import * as Pull from "effect/Pull"
import type { HttpBody } from "effect/http/HttpBody"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"

/** A piece of a JSON text. Only the bytes from another node may begin or end within a character. */
export type Fragment = string | Uint8Array

/** Computes or hands over a fragment, and keeps no reference to it. It must be called at most once. */
export type LazyFragment = () => Fragment

export const handOver = (fragment: Fragment): LazyFragment => {
  const held = [fragment]
  return () => held.pop() as Fragment
}

export interface Portion {
  readonly body: Fragment
  /** Computes the following portion, and must run at most once. It is absent in the last portion. */
  readonly next?: Effect.Effect<Portion> | undefined
  /** Frees what other nodes hold for the rest of the answer. Without it, they do so after `unreadMsMax`. */
  readonly release?: Effect.Effect<void> | undefined
}

/** Every portion but the last has at least this size. Text is counted in characters. */
export const portionBytes = 256 * 1024

/** An answer is dropped if its reader takes nothing for so long. */
export const unreadMsMax = 30_000

const contentType = "application/json"

const encoded = (fragment: Fragment): Uint8Array => (typeof fragment === "string" ? Buffer.from(fragment) : fragment)

export const bytesOf = ({ body }: Portion): Uint8Array => encoded(body)

export const joined = (fragments: ReadonlyArray<Fragment>): string | Buffer =>
  fragments.every((fragment) => typeof fragment === "string") ? fragments.join("") : Buffer.concat(fragments.map(encoded))

/** A failure in a later portion is a defect, because it can no longer become a status. */
export const firstPortionOf = <E>(parts: Stream.Stream<LazyFragment, E>): Effect.Effect<Portion, E> =>
  Effect.gen(function* () {
    const scope = yield* Scope.make()
    const release = Scope.close(scope, Exit.void)
    const pull = yield* Scope.provide(Stream.toPull(parts), scope)
    const pullUnlessEnded = Pull.catchDone(pull, () => Effect.undefined)
    const portion: Effect.Effect<Portion, E> = Effect.gen(function* () {
      const taken: Array<Fragment> = []
      for (let size = 0; size < portionBytes;) {
        const parts = yield* pullUnlessEnded
        if (parts === undefined) return { body: joined(taken) }
        for (const take of parts) {
          const fragment = take()
          taken.push(fragment)
          size += fragment.length
        }
      }
      return { body: taken.length === 1 ? taken[0] : joined(taken), next: Effect.orDie(portion), release }
    })
    return yield* Effect.onError(portion, () => release)
  })

const streamOf = (first: Portion): Stream.Stream<LazyFragment> =>
  Stream.unfold(Effect.succeed(first) as Portion["next"], (next) =>
    next === undefined ? Effect.undefined : Effect.map(next, (portion) => [handOver(portion.body), portion.next] as const)
  ).pipe(Stream.ensuring(first.release ?? Effect.void))

const takeBytes = (take: LazyFragment): Uint8Array => encoded(take())

/** The stream of a response must consist of bytes, so the readers in this package look up its source. */
const fragmentsByBody = new WeakMap<HttpBody, Stream.Stream<LazyFragment>>()

export const responseOf = (first: Portion, options: Pick<HttpServerResponse.Options, "status" | "headers"> = {}) => {
  if (first.next === undefined) return HttpServerResponse.uint8Array(bytesOf(first), { ...options, contentType })
  const fragments = streamOf(first)
  const response = HttpServerResponse.stream(Stream.map(fragments, takeBytes), { ...options, contentType })
  fragmentsByBody.set(response.body, fragments)
  return response
}

/** The body of a long JSON answer. It returns undefined for any other response, such as a file or a stream of events. */
export const longBodyOf = ({ body }: HttpServerResponse.HttpServerResponse): Stream.Stream<LazyFragment> | undefined =>
  body._tag === "Stream" && body.contentType === contentType
    ? (fragmentsByBody.get(body) ?? Stream.map(Stream.orDie(body.stream), handOver))
    : undefined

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
    const parts = yield* Stream.runCollect(Stream.map(streamOf(first), takeBytes))
    return { ...first, body: yield* inSteps("admin.portion", () => concat(parts)), next: undefined }
  })

/** The same for a response. */
export const wholeResponseOf = (response: HttpServerResponse.HttpServerResponse) => {
  const long = longBodyOf(response)
  if (long === undefined) return Effect.succeed(response)
  return Effect.map(Effect.flatMap(firstPortionOf(long), whole), (all) =>
    responseOf(all, { status: response.status, headers: response.headers })
  )
}
