/** A shared subscription may have more members than a call takes arguments. */
import { expect, it } from "vitest"
import { SharedGroup } from "../src/shared/SharedGroup.js"

it("finds the earliest offsets among a million durable members", () => {
  const member = (durable: boolean, since: ReadonlyArray<number>) => ({ subscriber: { durable }, subscription: { since } })
  const members = [...new Array(1_000_000).fill(member(true, [7, 5])), member(true, [3, 9]), member(false, [0, 0])]
  const group = new SharedGroup("workers", "jobs", "random", () => 0, { sourceCount: 2 } as never, {} as never)
  Object.assign(group, { members })
  expect(group.since).toEqual([3, 5])
})
