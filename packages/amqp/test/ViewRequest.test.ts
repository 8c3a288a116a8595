/**
 * How the management API reads a long list of names from the admin API.
 */
import type { AdminCall, AdminList } from "@effectmq/admin/protocols/AdminView"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { expect, it } from "vitest"
import { Host } from "../src/admin/management/ViewRequest.js"

it.each([99, 100, 10_100, 20_101])("reads each of %i names once, and a later page only when it is needed", async (count) => {
  const all = Array.from({ length: count }, (_, at) => ({ name: `q&${100_000 + at}` }))
  let pageCount = 0
  const pageOf = (path: string) => {
    pageCount++
    const query = new URLSearchParams(path.split("?")[1])
    const after = query.get("after") ?? ""
    return all.filter(({ name }) => name > after).slice(0, Number(query.get("limit")))
  }
  const call = ((_: string, path: string) => Effect.sync(() => pageOf(path))) as AdminCall
  const list = ((path: string) => Stream.suspend(() => Stream.fromIterable(pageOf(path)))) as AdminList
  const named = new Host("/", "default", call, list).named("/queues")
  const items = await Effect.runPromise(named as Effect.Effect<Effect.Success<typeof named>>)
  expect(pageCount).toBe(1)
  expect([...(await Effect.runPromise(Stream.runCollect(items)))]).toEqual(all)
})
