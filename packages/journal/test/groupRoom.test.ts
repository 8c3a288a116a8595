import { expect, it } from "vitest"
import { groupRoom, plentyOfRoom, type ReplicaRoom, reportedRoom } from "../src/core/groupRoom.js"

const room = (roomBytes: number): ReplicaRoom => ({ roomBytes, isExhausted: false })
const exhausted: ReplicaRoom = { roomBytes: 0, isExhausted: true }

it.each<[string, ReadonlyArray<ReplicaRoom | undefined>, number]>([
  ["the smallest disk counts", [plentyOfRoom, room(500), room(900)], 500],
  ["one disk at its reserve stops publishers", [plentyOfRoom, plentyOfRoom, room(-20)], 0],
  ["a replica that is out of sync does not count", [room(700), room(900), undefined], 700],
  ["a majority continues without a disk that another program has filled", [exhausted, room(700), room(900)], 700],
  ["a minority does not", [exhausted, exhausted, plentyOfRoom], 0],
  ["nor does the only other replica that is in sync", [exhausted, undefined, plentyOfRoom], 0]
])("%s", (_, rooms, roomBytes) => {
  expect(groupRoom([0, 1, 2], (nodeId) => rooms[nodeId])).toBe(roomBytes)
})

it("a reported room is never more than there is, and is 0 only at the reserve", () => {
  expect([0, 1, 17, 1000, 2 ** 31, Number.POSITIVE_INFINITY].map(reportedRoom)).toEqual([0, 1, 16, 960, undefined, undefined])
})
