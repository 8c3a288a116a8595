/** When the leader waits longer for a silent node. */
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import { expect, it } from "vitest"
import { implicitGroup } from "../src/core/placement/Groups.js"
import { emptyImage } from "../src/core/image/Image.js"
import { FencingPatience } from "../src/fencing/FencingPatience.js"

/** Node 1 was fenced and came back so often, all at time 0. Node 2 took over a group at 10 s. */
const after = (fences: number, hasStopped = false) => {
  const patience = new FencingPatience(2_000)
  const observe = (fencedAtMs: number | undefined, epoch: number, nowMs: number) => {
    const nodesById = emptyImage.nodesById.set("1", { nodeId: 1, fencedAtMs } as NodeState)
    const groupsById = emptyImage.groupsById.set("2", { ...implicitGroup(2), epoch })
    patience.observe({ ...emptyImage, nodesById, groupsById }, nowMs)
  }
  observe(undefined, 1, 0)
  for (let count = 0; count < fences; count++) {
    if (hasStopped) patience.hasStopped(1)
    observe(1, 1, 0)
    observe(undefined, 1, 0)
  }
  observe(undefined, 2, 10_000)
  return patience
}

it("doubles the timeout of a node that falls silent as it takes over a group, up to a limit", () => {
  const timeouts = [0, 1, 2, 3, 4, 50].map((fences) => after(fences).silentMsMaxOf(2, 3_000, 13_000))
  expect(timeouts).toEqual([2_000, 2_000, 4_000, 8_000, 16_000, 16_000])
})

it("keeps the timeout of other nodes, and of that node once it has been heard for a while", () => {
  expect(after(4).silentMsMaxOf(1, 3_000, 13_000)).toBe(2_000)
  expect(after(4).silentMsMaxOf(2, 3_000, 16_000)).toBe(2_000)
})

it("counts neither restarts nor fences that are long past", () => {
  expect(after(4, true).silentMsMaxOf(2, 3_000, 13_000)).toBe(2_000)
  const patience = after(4)
  patience.strained(2, 130_000)
  expect(patience.silentMsMaxOf(2, 3_000, 133_000)).toBe(2_000)
})
