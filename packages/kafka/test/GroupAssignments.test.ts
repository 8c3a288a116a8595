/** How much of a classic group's assignments is decoded for the admin API. */
import { expect, it } from "vitest"
import type { Group } from "../src/groups/Group.js"
import { GroupOperations } from "../src/groups/GroupOperations.js"

/** Version 0, with the one topic `t`. Its partitions are numbered from 0. */
const encoded = (partitions: number, userDataBytes = 0): Buffer => {
  const bytes = Buffer.alloc(17 + 4 * partitions + userDataBytes)
  bytes.writeInt32BE(1, 2)
  bytes.writeInt16BE(1, 6)
  bytes.write("t", 8)
  bytes.writeInt32BE(partitions, 9)
  for (let partition = 0; partition < partitions; partition++) bytes.writeInt32BE(partition, 13 + 4 * partition)
  bytes.writeInt32BE(userDataBytes, 13 + 4 * partitions)
  return bytes
}

/** The number of partitions of each member that is shown. */
const shownOf = (assignments: ReadonlyArray<Buffer>, partitions = 50_000) => {
  const all = () => assignments.map((assignment, index) => ({ memberId: `m${index}`, assignment }))
  const group = { classic: { protocolType: "consumer", members: { all } } } as unknown as Group
  const shown = new GroupOperations({} as never, new Map([["t", { partitions }]]) as never).assignments(group)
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

it("shows only partitions that exist, each once", () => {
  const otherTopic = encoded(3).fill("u", 8, 9)
  const repeated = encoded(3).fill(0, 13, 25)
  const negative = encoded(3).fill(0xff, 13, 25)
  expect(shownOf([encoded(100_000), otherTopic, repeated, negative], 6)).toEqual([6, 0, 1, 0])
})

it("shows no partitions for an empty or foreign assignment", () => {
  expect(shownOf([Buffer.alloc(0), Buffer.from("other"), encoded(3)])).toEqual([0, 0, 3])
})
