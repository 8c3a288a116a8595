import { expect, it } from "vitest"
import { byShardId, LargeWeakMap } from "../src/collections/LargeWeakMap.js"

it("finds each key by its identity", () => {
  const shards = Array.from({ length: 500 }, (_, at) => ({ id: { tenant: "a", topic: `t${at >> 2}`, partition: at % 4 } }))
  const map = new LargeWeakMap<(typeof shards)[number], number>(byShardId)
  for (const [at, shard] of shards.entries()) map.set(shard, at)
  expect(shards.map((shard) => map.get(shard))).toEqual([...shards.keys()])
  expect(shards.every((shard) => map.has(shard) && !map.has({ ...shard }))).toBe(true)
})
