/**
 * Encodes a batch of values.
 */
import { isDone, type JsonCodec } from "@effectmq/schemas/record/JsonCodec"
import * as Effect from "effect/Effect"
import type { SchemaError } from "effect/Schema"

/** Runs the synchronous results of a `Schema` at once, without a step of the fiber for each value. */
export const encodeAll = <A>(
  { encode }: JsonCodec<A>,
  values: ReadonlyArray<A>
): Effect.Effect<ReadonlyArray<Buffer>, SchemaError> => {
  const encoded = values.map((value) => encode(value))
  return encoded.every(isDone) ? Effect.succeed(encoded.map(({ value }) => value)) : Effect.all(encoded)
}
