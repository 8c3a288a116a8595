import { expect, it } from "vitest"
import { LocalGroup } from "../src/groups/LocalGroup.js"

it("reports its progress without the sum over all shards, until that is read", () => {
  let sums = 0
  const progress = {
    groupId: 1,
    followers: [],
    get sizeBytes() {
      return ++sums
    }
  }
  const primary = { group: { primary: 1 }, host: { nodeId: 1 }, problem: "stuck", primaryEpoch: { activation: {}, progress } }
  const reported = Reflect.get(LocalGroup.prototype, "progress", primary)
  expect([reported?.problem, sums]).toEqual(["stuck", 0])
  expect(reported?.sizeBytes).toBe(1)
})
