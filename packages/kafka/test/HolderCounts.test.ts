import { SeededRandom } from "@effectmq/testing/SeededRandom"
import { expect, it } from "vitest"
import { HolderCounts } from "../src/internal/groups/core/HolderCounts.js"
import { partitionKey } from "../src/internal/groups/core/PartitionKey.js"
import { below } from "./support/randomMessage.js"

it("a partition is held until its last holder is removed", () => {
  const random = new SeededRandom(1)
  const keys = [1, 2, 17, 2 ** 30].flatMap((topicId) => Array.from({ length: 20 }, (_, index) => partitionKey(topicId, index)))
  const [holders, counts] = [new HolderCounts(), keys.map(() => 0)]
  for (let step = 0; step < 2000; step++) {
    const at = below(random, keys.length)
    const isAdded = counts[at] === 0 || below(random, 3) === 0
    if (isAdded) holders.add(keys[at])
    else holders.remove(keys[at])
    counts[at] += isAdded ? 1 : -1
    expect(keys.map((key) => holders.has(key))).toEqual(counts.map((count) => count > 0))
  }
})
