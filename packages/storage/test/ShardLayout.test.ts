/**
 * A large number in one shard must not make V8 convert all other shards. The next pass over the shards would pay for that.
 */
import { setFlagsFromString } from "node:v8"
import { expect, it } from "vitest"
import { FileShard, type ShardHost } from "../src/engines/file/FileShard.js"
import { Segment } from "../src/engines/file/segments/Segment.js"

setFlagsFromString("--allow-natives-syntax")
const haveSameLayout = new Function("one", "other", "return %HaveSameMap(one, other)") as (one: object, other: object) => boolean
setFlagsFromString("--no-allow-natives-syntax")

const host = { batchBytesMax: 1024, tails: { sizeBytes: 0 } } as ShardHost
const makeShard = () => new FileShard(host, { tenant: "t", topic: "a", partition: 0 }, 1, { durability: "os", cleanup: "delete" })

it.each([
  ["shard", makeShard, ["start", "committed", "end", "stored", "carried", "tailSinceMs"]],
  [
    "segment",
    () => new Segment(1, 0, 0, 0),
    ["sizeBytes", "indexBytes", "endOffset", "maxTimestampMs", "baseOffset", "openedAtMs"]
  ]
])("a %s keeps its layout when its numbers grow large", (_, make, fields) => {
  const [untouched, changed] = [make(), make()]
  for (const field of fields) Object.assign(changed, { [field]: 2 ** 40 })
  expect(haveSameLayout(untouched, changed)).toBe(true)
})
