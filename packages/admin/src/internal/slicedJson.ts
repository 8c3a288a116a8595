/**
 * Reads and writes JSON bodies of many megabytes, such as a definitions file, with other work in between. Such a body is an object of long
 * lists, so each list is handled in slices.
 */
import { randomUUID } from "node:crypto"
import { parseWithBigInts, stringifyWithBigInts } from "@effectmq/schemas/ExactJson"
import { type JsonLimits, JsonScan } from "@effectmq/schemas/limits/JsonLimits"
import * as Effect from "effect/Effect"
import { isRecord } from "effect/Predicate"
import { inSteps, nextTurn, visitInSteps } from "@effectmq/schemas/Ticks"

const scannedPerTurn = 1024 * 1024
const writtenItemsPerTurn = 2000

const notJson = "is not valid JSON"

/** Fails with the fault of the text, worded to follow a noun. */
export const parseInSlices = (
  text: string,
  limits: JsonLimits,
  parse: (text: string) => unknown
): Effect.Effect<unknown, string> =>
  Effect.gen(function* () {
    const parsed = (part: string) => Effect.try({ try: () => parse(part), catch: () => notJson })
    const scan = new JsonScan(text, limits)
    while (scan.advance(scannedPerTurn)) yield* nextTurn
    if (scan.exceeded !== undefined) return yield* Effect.fail(scan.exceeded)
    if (scan.longLists.length === 0) return yield* parsed(text)

    // In the text that remains, a random name stands for each list.
    const listsByName = new Map<unknown, Array<unknown>>()
    let [rest, copied] = ["", 0]
    for (const bounds of scan.longLists) {
      const items: Array<unknown> = []
      for (let at = 1; at < bounds.length; at++) {
        const slice = (yield* parsed(`[${text.slice(bounds[at - 1] + 1, bounds[at])}]`)) as ReadonlyArray<unknown>
        if (slice.length === 0) return yield* Effect.fail(notJson)
        for (const item of slice) items.push(item)
        yield* nextTurn
      }
      const name = randomUUID()
      listsByName.set(name, items)
      rest += `${text.slice(copied, bounds[0])}"${name}"`
      copied = bounds[bounds.length - 1] + 1
    }
    const root = (yield* parsed(rest + text.slice(copied))) as Record<string, unknown>
    for (const [key, value] of Object.entries(root)) root[key] = listsByName.get(value) ?? value
    // A list where a key belongs has become a valid key.
    if (Object.keys(root).some((key) => listsByName.has(key))) return yield* Effect.fail(notJson)
    return root
  })

const isLongList = (value: unknown): value is ReadonlyArray<unknown> => Array.isArray(value) && value.length > writtenItemsPerTurn

/** Writes what `parseWithBigInts` reads. */
export const stringifyInSlices = (value: unknown): Effect.Effect<string> =>
  Effect.gen(function* () {
    if (!isRecord(value) || !Object.values(value).some(isLongList)) return stringifyWithBigInts(value)
    const members: Array<string> = []
    for (const [key, member] of Object.entries(value)) {
      const slices: Array<string> = []
      for (let start = 0; isLongList(member) && start < member.length; start += writtenItemsPerTurn) {
        slices.push(stringifyWithBigInts(member.slice(start, start + writtenItemsPerTurn)).slice(1, -1))
        yield* nextTurn
      }
      const text = isLongList(member) ? `[${slices.join()}]` : stringifyWithBigInts(member)
      if (member !== undefined) members.push(`${JSON.stringify(key)}:${text}`)
    }
    return `{${members.join()}}`
  })

/** As `Buffer.concat`. */
function* concat(parts: ReadonlyArray<Buffer>): Generator<undefined, Buffer> {
  const whole = Buffer.allocUnsafe(parts.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  for (const part of parts) {
    at += part.copy(whole, at)
    yield
  }
  return whole
}

const itemsPerPart = 500

/** A line break stands before each further part, where `parseAnswer` finds it. JSON texts have none inside. */
const listParts = <A>(items: Iterable<A>, convert: (item: A) => unknown): Effect.Effect<ReadonlyArray<Buffer>> =>
  Effect.gen(function* () {
    const parts = [Buffer.from("[")]
    const converted: Array<unknown> = []
    const write = () =>
      parts.push(Buffer.from((parts.length > 1 ? "\n," : "") + stringifyWithBigInts(converted.splice(0)).slice(1, -1)))
    yield* visitInSteps(items, (item) => converted.push(convert(item)) >= itemsPerPart && write())
    if (converted.length > 0) write()
    return [...parts, Buffer.from("]")]
  })

/** The JSON array of the converted items. */
export const listInSlices = <A>(items: Iterable<A>, convert: (item: A) => unknown): Effect.Effect<Buffer> =>
  Effect.flatMap(listParts(items, convert), (parts) => inSteps(() => concat(parts)))

/** As `stringifyInSlices`, for an answer that may be too long to be encoded at once. */
export const encodeInSlices = (value: object): Effect.Effect<Buffer> =>
  Effect.gen(function* () {
    if (!Object.values(value).some(isLongList) || Array.isArray(value)) return Buffer.from(stringifyWithBigInts(value))
    const members: Array<ReadonlyArray<Buffer>> = []
    for (const [key, member] of Object.entries(value)) {
      if (member === undefined) continue
      const parts = isLongList(member) ? yield* listParts(member, (item) => item) : [Buffer.from(stringifyWithBigInts(member))]
      members.push([Buffer.from(`${members.length === 0 ? "{" : ","}${JSON.stringify(key)}:`), ...parts])
    }
    return yield* inSteps(() => concat([...members.flat(), Buffer.from("}")]))
  })

/** Parses an answer of this API. One that `listInSlices` has written is parsed a part at a time. */
export function* parseAnswer(bytes: Buffer): Generator<undefined, unknown> {
  if (bytes[0] !== 0x5b || !bytes.includes("\n,")) return parseWithBigInts(bytes.toString())
  const items: Array<unknown> = []
  for (let start = 1; start < bytes.length; ) {
    const lineEnd = bytes.indexOf(0x0a, start)
    const end = lineEnd < 0 ? bytes.length - 1 : lineEnd
    // A job's first few steps never pause, so a step must be an item and not a part.
    for (const item of parseWithBigInts(`[${bytes.toString("utf8", start, end)}]`) as ReadonlyArray<unknown>) {
      items.push(item)
      yield
    }
    start = end + 2
  }
  return items
}
