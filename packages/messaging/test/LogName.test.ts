/**
 * A log is renamed only if another group has read offsets that it has lost.
 */
import { expect, it } from "vitest"
import { LogName, type LogPositions } from "../src/cluster/forwarding/LogName.js"
import { PeerInbox } from "../src/cluster/forwarding/PeerInbox.js"

const opened = () => {
  const store = { log: "first", rename: () => void (store.log = "second") }
  return new LogName("t", store, [5, 5])
}
const at = (...positions: ReadonlyArray<number>): LogPositions => ({ logs: [["t", "first", positions]] })

it("keeps its name when a group has read what this activation has sent", () => {
  const name = opened()
  expect([name.renameIfLost(2, at(5, 0)), name.renameIfLost(2, at(9, 9))]).toEqual([false, false])
  expect(name.positionsIn(2, at(9, 9))).toEqual([9, 9])
})

it("does not send the surviving messages again under its new name", () => {
  const name = opened()
  expect([name.renameIfLost(2, at(3, 6)), name.current, name.positionsIn(2, at(3, 6))]).toEqual([true, "second", [3, 5]])
})

it("does not send a group again what this activation sent it before the renaming", () => {
  const name = opened()
  name.renameIfLost(2, at(5, 5))
  name.renameIfLost(3, at(3, 6))
  expect([name.current, name.positionsIn(2, at(9, 9))]).toEqual(["second", [9, 9]])
})

it("sends the reused offsets to a group that first answers after the renaming", () => {
  const name = opened()
  name.renameIfLost(2, at(3, 6))
  expect([name.renameIfLost(3, at(7, 4)), name.positionsIn(3, at(7, 4))]).toEqual([false, [5, 4]])
})

it("is renamed when a restarted group has a lost QoS 2 message beyond its stored position", () => {
  const inbox = new PeerInbox(1, () => {})
  inbox.recall("t", "first", [2, 2], [[1, 5]])
  expect(opened().renameIfLost(2, { logs: [...inbox.positions()], reached: [...inbox.reached()] })).toBe(true)
})
