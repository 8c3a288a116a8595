import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { expect, it } from "vitest"
import { joinLongLists } from "../src/forwarding/joinLists.js"
import { type Fragment, portionBytes, whole } from "../src/http/Portion.js"
import { parseList } from "../src/http/slicedJson.js"

const long = Array.from({ length: 50_000 }, (_, at) => `é${at}`)
const longText = JSON.stringify(long)

it.each<[ReadonlyArray<Fragment>, ReadonlyArray<unknown>]>([
  [
    [longText, "[]", Buffer.from("[1\n,2]")],
    [...long, 1, 2]
  ],
  [
    ["[]", Buffer.from(longText), longText, Buffer.from("[]")],
    [...long, ...long]
  ]
])("joins the long lists of several nodes in portions (%#)", async (bodies, items) => {
  const first = await Effect.runPromise(joinLongLists(bodies) ?? Effect.die("not joined"))
  expect(first.body.length).toBeLessThan(2 * portionBytes)
  const { body } = await Effect.runPromise(whole(first))
  expect(JSON.parse(Buffer.from(body).toString())).toEqual(items)
  expect([...(await Effect.runPromise(Stream.runCollect(parseList(Stream.succeed(() => body)))))]).toEqual(items)
})

it("leaves short lists and objects to the caller", () => {
  expect([joinLongLists(["[1]", "[2]"]), joinLongLists([`{"items":${longText}}`])]).toEqual([undefined, undefined])
})
