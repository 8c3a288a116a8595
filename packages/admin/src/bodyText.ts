/**
 * Reads the body of an HTTP request. Handlers use this instead of the platform's `text`, which waits forever for a stream that has closed:
 *
 * - Node destroys an unread body when its client disconnects. That does not interrupt a change, or any code outside a route.
 * - A router with a prefix gives its routes a copy of the request, which does not know that the body was already read.
 */
import { Readable } from "node:stream"
import * as HttpIncomingMessage from "@effect/platform/HttpIncomingMessage"
import { RequestError } from "@effect/platform/HttpServerError"
import type { HttpServerRequest } from "@effect/platform/HttpServerRequest"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as RuntimeFlags from "effect/RuntimeFlags"
import * as RuntimeFlagsPatch from "effect/RuntimeFlagsPatch"

const readsBySource = new WeakMap<Readable, HttpServerRequest["text"]>()

/** If the fiber yielded between checking the stream and listening to it, it could miss a disconnect. */
const withoutYielding = Effect.withRuntimeFlagsPatch(RuntimeFlagsPatch.disable(RuntimeFlags.CooperativeYielding))

/** Fails if the body exceeds `bytesMax`, or if the client disconnects before it is read. A later call returns the text of the first. */
export const bodyText = (request: HttpServerRequest, bytesMax: number): Effect.Effect<string, RequestError> =>
  Effect.suspend(() => {
    const { source } = request
    // The request of a view or of another node has its body in memory.
    if (!(source instanceof Readable)) return request.text
    if (source.readableAborted) return Effect.fail(new RequestError({ request, reason: "Transport", cause: source.errored }))
    const isFirst = !readsBySource.has(source)
    // The platform caches the result of this effect.
    const read = readsBySource.get(source) ?? request.text
    readsBySource.set(source, read)
    const limited = HttpIncomingMessage.withMaxBodySize(read, Option.some(bytesMax))
    if (isFirst) return limited
    // The first call may have had a higher limit.
    return Effect.filterOrFail(
      limited,
      (text) => Buffer.byteLength(text) <= bytesMax,
      () => new RequestError({ request, reason: "Decode" })
    )
  }).pipe(withoutYielding)
