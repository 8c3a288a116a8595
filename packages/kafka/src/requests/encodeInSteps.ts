/**
 * Encodes a long list of an answer ahead of the answer, within the connection's work budget. Large record batches are not copied.
 */
import * as Effect from "effect/Effect"
import type { Call } from "./Api.js"
import type { ApiTable } from "../codec/ApiTable.js"
import type { Struct } from "../codec/Struct.js"
import { EncodedArray, WireWriter } from "../codec/WireWriter.js"
import { nextTurn } from "./turns.js"

/** An answer with at most this many partitions or producers is encoded at once. */
export const elementsAtOnceMax = 1024

const pieceBytes = 64 * 1024
const elementUnits = 8

const encode = Effect.fnUntraced(function* (call: Call, writer: WireWriter, struct: Struct, elements: Iterable<object>) {
  const pieces: Array<Uint8Array> = []
  let count = 0
  for (const element of elements) {
    const before = writer.position
    struct.write(writer, element as Record<string, unknown>)
    count++
    const isTurnOver = call.session.budget.charge(elementUnits + ((writer.position - before) >> 3))
    if (writer.position >= pieceBytes) pieces.push(...writer.takePieces(2 * pieceBytes))
    if (isTurnOver) yield* nextTurn(call)
  }
  return new EncodedArray(count, pieces.concat(writer.takePieces()))
})

/** `path` names the fields that lead from the response to the list. The result can only be written into that field, and not be read. */
export const encodeInSteps = <A extends object>(
  call: Call,
  table: Pick<ApiTable, "flexibleSince" | "response">,
  path: ReadonlyArray<string>,
  elements: Iterable<A>
): Effect.Effect<ReadonlyArray<A>> => {
  const struct = path.reduce((outer, name) => outer.fields[name].wire.struct as Struct, table.response)
  const writer = new WireWriter().begin(call.version, call.version >= table.flexibleSince)
  return encode(call, writer, struct, elements) as Effect.Effect<unknown> as Effect.Effect<ReadonlyArray<A>>
}
