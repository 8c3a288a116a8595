/**
 * Joins the JSON arrays that several nodes have answered, without parsing them. Their line breaks stay, so `parseList` reads the result in steps.
 */
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { bytesOf, type Fragment, firstPortionOf, handOver, type Portion, portionBytes } from "../http/Portion.js"

const openingBracket = 0x5b

function* fragmentsOf(lists: ReadonlyArray<Uint8Array>): Generator<Fragment> {
  for (const [at, list] of lists.entries()) {
    yield at === 0 ? "[" : "\n,"
    const items = list.subarray(1, -1)
    for (let start = 0; start < items.length; start += portionBytes) yield items.subarray(start, start + portionBytes)
  }
  yield "]"
}

/** Returns undefined unless the bodies are arrays, and one of them is longer than a portion. */
export const joinLongLists = (bodies: ReadonlyArray<Fragment>): Effect.Effect<Portion> | undefined => {
  if (bodies.every(({ length }) => length <= portionBytes)) return undefined
  const lists = bodies.map((body) => bytesOf({ body }))
  if (lists.some(([first]) => first !== openingBracket)) return undefined
  const fragments = [...fragmentsOf(lists.filter(({ length }) => length > "[]".length))]
  const pause = makePause("admin.join-lists")
  return firstPortionOf(Stream.mapEffect(Stream.fromIterable(fragments), (fragment) => Effect.as(pause, handOver(fragment))))
}
