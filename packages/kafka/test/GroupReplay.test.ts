/**
 * Very large events are decoded after all others, and must give the same state as in the order of the log.
 */
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { CoordinatorLog } from "../src/groups/CoordinatorLog.js"
import { encodeEvent } from "../src/groups/core/eventRecords.js"
import { unassigned } from "../src/groups/core/GroupState.js"
import { replayGroups } from "../src/groups/GroupReplay.js"

const [small, large] = [3, 40_000]

it("keeps the last event of each member, whatever the sizes of its events", async () => {
  const shard = new ManualShard()
  const log = new CoordinatorLog(shard, new ManualTime())
  const sizesByMember = {
    grown: [small, large],
    shrunk: [large, small],
    replaced: [large, large + 1],
    gone: [small, large, undefined],
    returned: [large, undefined, large + 2]
  }
  for (const [memberId, sizes] of Object.entries(sizesByMember)) {
    for (const length of sizes) {
      const value = length === undefined ? undefined : { ...unassigned, target: Array.from({ length }, (_, at) => at) }
      log.write([encodeEvent("g", { kind: "assignment", memberId, value }, 0)], () => {})
    }
  }
  log.flush()
  shard.commit()
  const assignments = (await Effect.runPromise(replayGroups(shard))).get("g")?.modern?.assignmentsById ?? []
  expect(Object.fromEntries(Array.from(assignments, ([memberId, { target }]) => [memberId, target.length]))).toEqual({
    grown: large,
    shrunk: small,
    replaced: large + 1,
    returned: large + 2
  })
})
