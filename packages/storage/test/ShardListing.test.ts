import { expect, it } from "vitest"
import { shardListing } from "../src/ShardListing.js"
import { idOf, run } from "./Support.js"

it("converts each shard once for many listings, and all of them again after a removal", async () => {
  let conversions = 0
  const list = shardListing((partition: number) => {
    conversions++
    return partition % 2 === 0 ? idOf("even", partition) : undefined
  })
  const source = (from: number, to: number) => Array.from({ length: to - from }, (_, at) => from + at)
  const listings = await Promise.all([2000, 2000, 2002, 2002].map((to) => run(list(source(0, to)))))
  expect(listings.map(({ length }) => length)).toEqual([1000, 1000, 1001, 1001])
  expect(conversions).toBe(2002)
  expect(await run(list(source(2, 2004)))).toEqual(source(1, 1002).map((half) => idOf("even", 2 * half)))
})
