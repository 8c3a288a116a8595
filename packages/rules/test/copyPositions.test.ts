import { expect, it } from "vitest"
import { commitOf, type Destination, positionsToTry } from "../src/positions/core/copyPositions.js"

const here: Destination = { log: "51/0", forkId: 0, stored: undefined, hasForked: false, hasLostRecords: false, isShared: false }
const stored = { next: 100, last: { offset: 99, checksum: 7 } }
const own = (next: number, more: Partial<Destination> = {}) => commitOf({ ...here, ...more }, { next })
const foreign = { offset: 600, metadata: "" }
const restored = { forkId: 8, hasForked: true }

it.each([
  ["the remote offset has expired", { stored }, undefined, [100]],
  ["this broker was restored", { stored, ...restored }, own(600), [100]],
  ["it was restored from before the first position", restored, own(600), []],
  ["it was restored from a backup of release 0.7.0", restored, foreign, []],
  ["the partition has lost copied records", { stored, ...restored, hasLostRecords: true }, own(100), []],
  ["the connector is new, and its group is of this history", {}, own(600), [600]],
  ["the connector is new, and its group is of another history", { forkId: 8 }, own(600), []],
  ["the group was used for another partition", restored, own(600, { log: "51/1" }), [600]],
  ["release 0.7.0 has committed the offset", {}, foreign, [600]],
  ["an operator has reset the group", { stored }, foreign, [600]],
  ["the remote cluster may have been restored", { stored }, own(40), [100, 40]],
  ["another shard group has continued in a shared store", { stored, isShared: true }, own(600), [600]]
])("chooses where to continue if %s", (_, destination, commit, expected) =>
  expect(positionsToTry({ ...here, ...destination }, commit).map(({ next }) => next)).toEqual(expected)
)

it("a commit carries the last record that was copied", () =>
  expect(positionsToTry(here, commitOf(here, stored))).toEqual([stored]))
