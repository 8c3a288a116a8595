/**
 * Reads and writes JSON bodies of many megabytes, such as a definitions file, with other work in between. Such a body is an object of long
 * lists, so each list is handled in slices.
 */
import { randomUUID } from "node:crypto"
import { parseWithBigInts, stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import { type JsonLimits, JsonScan } from "@effectmq/schemas/limits/JsonLimits"
import * as Effect from "effect/Effect"
import { isObject } from "effect/Predicate"
import * as Stream from "effect/Stream"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { type Fragment, handOver, joined, type LazyFragment } from "./Portion.js"

const scannedPerTurn = 256 * 1024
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
    while (scan.advance(scannedPerTurn)) yield* nextTurnOf("admin.sliced-json")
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
        yield* nextTurnOf("admin.sliced-json")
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
    if (!isObject(value) || !Object.values(value).some(isLongList)) return stringifyWithBigInts(value)
    const members: Array<string> = []
    for (const [key, member] of Object.entries(value)) {
      const slices: Array<string> = []
      for (let start = 0; isLongList(member) && start < member.length; start += writtenItemsPerTurn) {
        slices.push(stringifyWithBigInts(member.slice(start, start + writtenItemsPerTurn)).slice(1, -1))
        yield* nextTurnOf("admin.sliced-json")
      }
      const text = isLongList(member) ? `[${slices.join()}]` : stringifyWithBigInts(member)
      if (member !== undefined) members.push(`${JSON.stringify(key)}:${text}`)
    }
    return `{${members.join()}}`
  })

export type Items<A, E = never> = Iterable<A> | Stream.Stream<A, E>

export const isStream = (value: unknown): value is Stream.Stream<unknown, unknown> => Stream.isStream(value)

/** A line is converted, written or parsed at once, and the details of a queue take about 30 µs. */
const itemsPerLine = 200

const slicesOf = <A, E>(items: Items<A, E>, weightOf: (item: A) => number = () => 1): Stream.Stream<ReadonlyArray<A>, E> => {
  if (isStream(items)) return Stream.grouped(items as Stream.Stream<A, E>, itemsPerLine)
  const all: ReadonlyArray<A> = Array.isArray(items) ? items : [...(items as Iterable<A>)]
  return Stream.unfold(0, (start) =>
    Effect.sync(() => {
      let end = start
      for (let weight = 0; end < all.length && weight < itemsPerLine; end++) weight += weightOf(all[end])
      return end > start ? ([all.slice(start, end), end] as const) : undefined
    })
  )
}

/**
 * The JSON array of the converted items. An item is converted when its text is needed.
 *
 * A list of more than `unbrokenMax` slices has a line break before each further slice, where `parseList` finds it. JSON texts have none inside.
 * `weightOf` tells for how many items one counts that contains lists itself. It does not apply to a stream.
 */
export const encodeList = <A, E>(
  items: Items<A, E>,
  convert: (item: A) => unknown,
  unbrokenMax = 0,
  weightOf?: (item: A) => number
): Stream.Stream<LazyFragment, E> =>
  Stream.suspend(() => {
    const pause = makePause("admin.sliced-json")
    let isFirst = true
    const lineOf = (slice: ReadonlyArray<A>) => stringifyWithBigInts(slice.map((item) => convert(item))).slice(1, -1)
    const encode = (slices: ReadonlyArray<ReadonlyArray<A>>) => {
      const [opening, separator] = isFirst ? ["[", slices.length > unbrokenMax ? "\n," : ","] : ["\n,", "\n,"]
      isFirst = false
      const text = () => opening + Array.from(slices, lineOf).join(separator)
      return Effect.as(weightOf === undefined && slices[0].length < itemsPerLine ? Effect.void : pause, text)
    }
    const end = Stream.succeed(() => (isFirst ? "[]" : "]"))
    return Stream.concat(Stream.mapEffect(Stream.grouped(slicesOf(items, weightOf), unbrokenMax + 1), encode), end)
  })

const isSliced = (member: unknown): member is Items<unknown, unknown> => isLongList(member) || isStream(member)

/** The number of items in the lists that are members of the value. */
const innerItemsOf = (value: unknown): number =>
  isObject(value) ? Object.values(value).reduce((sum: number, member) => sum + (Array.isArray(member) ? member.length : 0), 0) : 0

/** A short list of objects that have many items in their own lists, as the members of a consumer group may have. */
const isDeepList = (member: unknown): member is ReadonlyArray<object> =>
  Array.isArray(member) &&
  member.length <= writtenItemsPerTurn &&
  member.every(isObject) &&
  member.reduce((sum, item) => sum + innerItemsOf(item), 0) > writtenItemsPerTurn

const encodeDeepList = (items: ReadonlyArray<object>): Stream.Stream<LazyFragment, unknown> =>
  Stream.suspend(() => {
    const pause = makePause("admin.sliced-json")
    const encodeItem = ([at, item]: readonly [number, object]) =>
      Stream.concat(Stream.fromEffect(Effect.as(pause, () => (at === 0 ? "[" : ","))), encodeObject(item))
    return Stream.concat(
      Stream.flatMap(Stream.fromIterable([...items.entries()]), encodeItem),
      Stream.succeed(() => "]")
    )
  })

const encodeMember = (member: unknown): Stream.Stream<LazyFragment, unknown> => {
  if (isSliced(member)) return encodeList(member, (item) => item, writtenItemsPerTurn / itemsPerLine)
  return isDeepList(member) ? encodeDeepList(member) : Stream.succeed(() => stringifyWithBigInts(member))
}

/** The JSON of an object whose members may be long lists, streams of items, or short lists of such objects. */
export const encodeObject = (value: object): Stream.Stream<LazyFragment, unknown> => {
  if (Array.isArray(value) || !Object.values(value).some((member) => isSliced(member) || isDeepList(member)))
    return Stream.succeed(() => stringifyWithBigInts(value))
  const members = Object.entries(value)
    .filter(([, member]) => member !== undefined)
    .flatMap(([key, member], at) => [
      Stream.succeed(() => `${at === 0 ? "{" : ","}${JSON.stringify(key)}:`),
      encodeMember(member)
    ])
  return Stream.flatten(
    Stream.make(
      ...members,
      Stream.succeed(() => "}")
    )
  )
}

type Line = ReadonlyArray<LazyFragment>

const splitAtLineBreaks = (fragment: Fragment): ReadonlyArray<Fragment> => {
  if (typeof fragment === "string") return fragment.split("\n")
  const pieces: Array<Uint8Array> = []
  let start = 0
  for (let end = fragment.indexOf(0x0a); end >= 0; end = fragment.indexOf(0x0a, start)) {
    pieces.push(fragment.subarray(start, end))
    start = end + 1
  }
  return [...pieces, fragment.subarray(start)]
}

/** The items of a JSON array of this API, parsed a line at a time. The fragments may be cut anywhere. */
export const parseList = <E>(fragments: Stream.Stream<LazyFragment, E>): Stream.Stream<unknown, E> =>
  Stream.suspend(() => {
    const pause = makePause("admin.sliced-json")
    let pending: Line = []
    const linesEndingIn = (take: LazyFragment): ReadonlyArray<Line> => {
      const [first, ...others] = splitAtLineBreaks(take()).map(handOver)
      const lines: Array<Line> = [[...pending, first], ...others.map((other) => [other])]
      pending = lines.pop() ?? []
      return lines
    }
    // A line begins with the opening bracket or a comma, and the last one ends with the closing bracket.
    const parse = (line: Line, end: string) => {
      const text = joined(line.map((take) => take())).toString()
      return parseWithBigInts(`[${text.slice(1)}${end}`) as ReadonlyArray<unknown>
    }
    return fragments.pipe(
      Stream.map(linesEndingIn),
      Stream.flattenIterable,
      Stream.mapEffect((line) => Effect.map(pause, () => parse(line, "]"))),
      Stream.concat(Stream.sync(() => parse(pending, ""))),
      Stream.flattenIterable
    )
  })
