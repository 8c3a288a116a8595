import { expect, it } from "vitest"
import { commitOf, type Destination, positionsToTry } from "../src/positions/core/copyPositions.js"

const fresh: Destination = {
  log: "17/0",
  forkId: 0,
  stored: undefined,
  hasForked: false,
  hasLostRecords: false,
  isShared: false,
  handoverId: 7,
  takeover: { position: { next: 10 }, isDone: false }
}
const running: Destination = { ...fresh, stored: { next: 20 }, takeover: { position: { next: 10 }, isDone: true } }
const otherSite = { log: "99/0", handoverId: undefined }

it.each<[string, Destination, Partial<Destination>, number]>([
  ["begins at the mirrored position, although the other site has committed more", fresh, otherSite, 10],
  ["ignores its own commit from before the mirror", fresh, { handoverId: 6 }, 10],
  ["is not repeated by a shard group that lacks the positions", fresh, {}, 30],
  ["ignores the other site's later commits", running, otherSite, 20],
  ["follows the commit of another local partition", running, { log: "17/1" }, 30]
])("the takeover of a Kafka copy %s", (_, destination, committer, next) => {
  expect(positionsToTry(destination, commitOf({ ...fresh, ...committer }, { next: 30 }))).toEqual([{ next }])
})
