/** How much of a classic group's assignments is decoded for the admin API. */
import { expect, it } from "vitest"
import type { Group } from "../src/groups/GroupCoordinator.js"
import { GroupOperations } from "../src/groups/GroupOperations.js"

/** Version 0, with the one topic `t`. Every partition is number 0. */
const encoded = (partitions: number, userDataBytes = 0): Buffer => {
  const bytes = Buffer.alloc(17 + 4 * partitions + userDataBytes)
  bytes.writeInt32BE(1, 2)
  bytes.writeInt16BE(1, 6)
  bytes.write("t", 8)
  bytes.writeInt32BE(partitions, 9)
  bytes.writeInt32BE(userDataBytes, 13 + 4 * partitions)
  return bytes
}

/** The number of partitions of each member that is shown. */
const shownOf = (assignments: ReadonlyArray<Buffer>) => {
  const all = () => assignments.map((assignment, index) => ({ memberId: `m${index}`, assignment }))
  const group = { classic: { protocolType: "consumer", members: { all } } } as unknown as Group
  const shown = new GroupOperations({} as never, {} as never).assignments(group)
  return Array.from(shown.values(), (topics) => topics?.flatMap(({ partitions }) => partitions).length)
}

it("omits the members beyond the limit for the whole group", () => {
  expect(shownOf(Array(80).fill(encoded(50_000)))).toEqual([50_000, 50_000])
})

it("counts malformed assignments towards the limit", () => {
  expect(shownOf(Array(80).fill(encoded(50_000).subarray(0, 200_000)))).toEqual([0, 0])
})

it("shows every member of a large group, however much user data it has", () => {
  expect(shownOf(Array(1000).fill(encoded(100, 30_000)))).toEqual(Array(1000).fill(100))
})

it("shows no partitions for an empty or foreign assignment", () => {
  expect(shownOf([Buffer.alloc(0), Buffer.from("other"), encoded(3)])).toEqual([0, 0, 3])
})
