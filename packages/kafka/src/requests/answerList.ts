/**
 * Builds an answer whose list may be far larger than its request. Each element is encoded as soon as it is made, within the connection's
 * budgets for work and memory. An answer that outgrows them ends the connection: most APIs have no error code for a whole request.
 */
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import type { Call } from "./Api.js"
import type { ApiTable } from "../codec/ApiTable.js"
import type { Sent } from "../codec/Field.js"
import type { Struct, Fields } from "../codec/Struct.js"
import { EncodedArray, WireWriter } from "../codec/WireWriter.js"
import { elementsSetting, limits, raisedWithElements } from "../limits.js"
import { logged } from "./logged.js"
import { nextTurn, stepUnits } from "./turns.js"

const pieceBytes = 64 * 1024
const innerElementsAtOnceMax = 1000

type ElementOf<List> = List extends ReadonlyArray<infer Element> ? Element : never

/** undefined where the list does not fit. */
const encode = Effect.fnUntraced(function* <A>(
  call: Call,
  writer: WireWriter,
  struct: Struct,
  items: Iterable<A>,
  each: (item: A) => unknown
) {
  const { budget } = call.session
  const bytesMax = raisedWithElements(limits.answerBytesMax, call.session.elementsMax)
  const pieces: Array<Uint8Array> = []
  let count = 0
  let heldBytes = 0
  for (const item of items) {
    const made = each(item)
    const element = Effect.isEffect(made) ? yield* made as Effect.Effect<unknown> : made
    const before = writer.position
    if (element !== undefined) {
      struct.write(writer, element as Record<string, unknown>)
      count++
    }
    const isTurnOver = budget.charge(stepUnits + ((writer.position - before) >> 3))
    const writtenBytes = writer.position + writer.sharedBytes
    if (writtenBytes >= pieceBytes || writer.sharedBytes > 0) {
      heldBytes += writtenBytes
      if (heldBytes > bytesMax || !budget.memory.take(writtenBytes)) return undefined
      pieces.push(...writer.takePieces(2 * pieceBytes))
    }
    if (isTurnOver) yield* nextTurn(call)
  }
  // The connection takes it again, until it is sent. On the other ways out the connection closes, and its account with it.
  budget.memory.give(heldBytes)
  return new EncodedArray(count, [...pieces, writer.view()])
})

/** Encodes a long list inside an element of `answerList` in steps. The result takes the place of the list in that element. */
export const innerList = <A extends object>(
  call: Call,
  { flexibleSince }: { readonly flexibleSince: number },
  field: { readonly wire: { readonly struct?: Struct | undefined } },
  elements: ReadonlyArray<A>
): Effect.Effect<ReadonlyArray<A>> => {
  if (elements.length <= innerElementsAtOnceMax) return Effect.succeed(elements)
  const writer = new WireWriter().begin(call.version, call.version >= flexibleSince)
  const struct = field.wire.struct as Struct
  return Effect.map(
    visitInSteps("kafka.answer-list", elements, (element) => struct.write(writer, element as Record<string, unknown>)),
    () => new EncodedArray(elements.length, writer.takePieces()) as unknown as ReadonlyArray<A>
  )
}

/** The answer with `rest`, and in `field` what `each` makes of the items; undefined leaves an item out. Refusals are logged. */
export const answerList = <Req extends Fields, Res extends Fields, Name extends keyof Res & keyof Sent<Res>, A>(
  call: Call,
  table: ApiTable<Req, Res>,
  list: {
    readonly field: Name
    readonly rest: NoInfer<Omit<Sent<Res>, Name>>
    readonly items: Iterable<A>
    readonly each: (item: A) => NoInfer<ElementOf<Sent<Res>[Name]> | Effect.Effect<ElementOf<Sent<Res>[Name]>> | undefined>
  }
): Effect.Effect<Sent<Res> | undefined> => {
  const { field, items, rest } = list
  const each = (item: A) => {
    const made: unknown = list.each(item)
    return Effect.isEffect(made) ? Effect.map(made, (one) => logged(call, table, one)) : logged(call, table, made)
  }
  const writer = new WireWriter().begin(call.version, call.version >= table.flexibleSince)
  return Effect.map(encode(call, writer, table.fields.response[field].wire.struct as Struct, items, each), (encoded) => {
    if (encoded !== undefined) return { ...rest, [field]: encoded } as unknown as Sent<Res>
    call.log("warn", "a response to a Kafka client is too large", {
      api: table.name,
      limit: `${elementsSetting} or limits.memoryBytesMax`
    })
    call.session.connection.close("closed-by-broker")
    return undefined
  })
}
