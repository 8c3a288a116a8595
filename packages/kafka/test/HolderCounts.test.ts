import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { expect, it } from "vitest"
import { HolderCounts } from "../src/groups/core/HolderCounts.js"
import { Holdings } from "../src/groups/core/Holdings.js"
import { partitionKey } from "../src/groups/core/PartitionKey.js"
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

it("follows every split of a member's partitions, whose parts unite to the whole", () => {
  const keys = [1, 2, 5000].flatMap((topicId) => [partitionKey(topicId, 0), partitionKey(topicId, 1)])
  const whole = new Holdings(keys, [...keys.keys()])
  const holders = new HolderCounts()
  let held: ReadonlyArray<number> = []
  for (let choice = 0; choice < 2 ** keys.length; choice++) {
    const isLost = (key: number) => ((choice >> keys.indexOf(key)) & 1) === 1
    const [kept, lost] = whole.split(isLost)
    expect(lost.keys).toEqual(keys.filter(isLost))
    expect(kept.union(lost)).toEqual(whole)
    holders.replace(held, lost.keys)
    held = lost.keys
    expect(keys.filter((key) => holders.has(key))).toEqual(held)
  }
})
