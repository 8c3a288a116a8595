/**
 * The values of an Effect `Schema` as JSON payloads. Typed topics and the client share this form.
 */
import type * as Effect from "effect/Effect"
import * as Either from "effect/Either"
import * as ParseResult from "effect/ParseResult"
import type * as Schema from "effect/Schema"

export interface JsonCodec<A> {
  readonly encode: (value: A) => Effect.Effect<Buffer, ParseResult.ParseError>
  /** Skips Confluent's frame, if the payload begins with one. */
  readonly decode: (payload: Buffer) => Effect.Effect<A, ParseResult.ParseError>
}

const refuseNonFinite = (_key: string, value: unknown): unknown => {
  if (typeof value === "number" && !Number.isFinite(value)) throw new Error(`JSON cannot represent ${value}`)
  return value
}

/** `JSON.stringify` writes NaN and the infinities as null, which is another value. */
const stringify = (encoded: unknown): string => {
  const text: string | undefined = JSON.stringify(encoded)
  if (text === undefined) throw new Error(`JSON cannot represent ${String(encoded)}`)
  return text.includes("null") ? JSON.stringify(encoded, refuseNonFinite) : text
}

/** The frame is the byte 0 and an id of 4 bytes, or the byte 1 and a guid of 16. No JSON text begins with either byte. */
const frameBytesOf = (payload: Buffer): number => (payload[0] === 0 ? 5 : payload[0] === 1 ? 17 : 0)

/** Whether an effect is already a successful result. */
export const isRight = <A>(effect: Effect.Effect<A, unknown>): effect is Either.Right<never, A> =>
  (effect as { readonly _tag?: string })._tag === "Right"

/** For a synchronous `Schema` the results are `Either` values, so a batch needs no fiber step per message. */
export const make = <A, I>(schema: Schema.Schema<A, I>): JsonCodec<A> => {
  const [encode, decode] = [ParseResult.encode(schema), ParseResult.decodeUnknown(schema)]
  const attempt = <B>(actual: unknown, convert: () => B) =>
    ParseResult.try({ try: convert, catch: (error) => new ParseResult.Type(schema.ast, actual, (error as Error).message) })
  const write = (encoded: I) => attempt(encoded, () => Buffer.from(stringify(encoded)))
  return {
    encode: (value) => ParseResult.mapError(ParseResult.flatMap(encode(value), write), ParseResult.parseError),
    decode: (payload) => {
      // This runs for every record, where each combinator of `ParseResult` and even the arguments of `toString` have a measurable cost.
      const frameBytes = frameBytesOf(payload)
      const text = frameBytes === 0 ? payload.toString() : payload.toString("utf8", frameBytes)
      let parsed: unknown
      try {
        parsed = JSON.parse(text)
      } catch (error) {
        return Either.left(ParseResult.parseError(new ParseResult.Type(schema.ast, text, (error as Error).message)))
      }
      const decoded = decode(parsed)
      return isRight(decoded) ? decoded : ParseResult.mapError(decoded, ParseResult.parseError)
    }
  }
}
