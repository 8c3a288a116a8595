/** The owner of client ids asks only the groups that its directory lists, and asks every group whose list may be stale. */
import type { NodeLink } from "@effectmq/network/nodes/NodeTransport"
import type { DirectoryRequest } from "@effectmq/schemas/rpc/ClientDirectory"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { expect, it, vi } from "vitest"
import type { Granted } from "../src/cluster/ClientIdKeeper.js"
import { ClientDirectory } from "../src/cluster/ClientDirectory.js"
import { DirectoryCaller } from "../src/cluster/DirectoryCaller.js"

const groupIds = [2, 3, 4]
const key = "default\0device"

/** Group 1 owns all ids. The other groups have called it, and have sent complete lists without any session. */
const owning = () => {
  const time = new ManualTime()
  const view = { layout: "1,2,3,4", version: 7, isClaimed: false }
  const closed: Array<number> = []
  let asked: ReadonlyArray<number> = []
  const directory = new ClientDirectory({
    layout: () => view.layout,
    version: () => view.version,
    afterTick: (task) => time.afterTick(task),
    claim: (from, _, answer, mayHave = () => true) => {
      asked = groupIds.filter(mayHave)
      answer({ number: 1, home: from, isUncertain: false })
    },
    settled: () => {},
    isClaimed: () => view.isClaimed
  })
  const linkTo = (peerNodeId: number, send: NodeLink["send"] = () => {}): NodeLink => ({
    peerNodeId,
    peerAddress: "test",
    saturated: false,
    send,
    close: () => void closed.push(peerNodeId)
  })
  const handlers = new Map(groupIds.map((groupId) => [groupId, directory.accept(linkTo(groupId))]))
  const frameOf = (...requests: ReadonlyArray<DirectoryRequest>) => Buffer.from(JSON.stringify(requests))
  const send = (groupId: number, ...requests: ReadonlyArray<DirectoryRequest>) =>
    handlers.get(groupId)?.onFrame(frameOf(...requests))
  for (const groupId of groupIds) send(groupId, ["begin", view.layout], ["complete"])
  const listed = (one = key) => groupIds.filter((groupId) => directory.mayHave(groupId, one))
  /** Returns the groups that the claim asks. */
  const claim = (groupId: number, version = view.version) => {
    send(groupId, ["claim", 1, key, false, version])
    return asked
  }
  return { claim, closed, directory, handlers, linkTo, listed, send, time, view }
}

it("asks no group about a new id, and afterwards the group that was granted it", () => {
  const { claim } = owning()
  expect([claim(2), claim(3)]).toEqual([[], [2]])
})

it("decides a storm of claims in several turns, and keeps the order of later requests", async () => {
  const { listed, send, view } = owning()
  let nowMs = 0
  const clock = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  const keys = Array.from({ length: 200 }, (_, at) => `${key}-${at}`)
  send(2, ...keys.map((one, at): DirectoryRequest => ["claim", at, one, false, view.version]))
  send(2, ["gone", keys[199]], ["has", key])
  const grantedCount = () => keys.filter((one) => listed(one).length > 0).length
  const firstCount = grantedCount()
  while (listed().length === 0) await new Promise((resolve) => setImmediate(resolve))
  clock.mockRestore()
  expect(firstCount).toBeLessThan(100)
  expect([grantedCount(), listed(keys[199])]).toEqual([199, []])
})

it.each([
  [600, 0],
  [2000, 10]
])("after claims have waited for %i ms, five new ones let %i be decided at once", async (waitedMs, decidedCount) => {
  const { listed, send, view } = owning()
  let nowMs = 0
  const clock = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  const keys = Array.from({ length: 205 }, (_, at) => `${key}-${at}`)
  const claims = keys.map((one, at): DirectoryRequest => ["claim", at, one, false, view.version])
  const grantedCount = () => keys.filter((one) => listed(one).length > 0).length
  send(2, ...claims.slice(0, 200))
  const firstCount = grantedCount()
  nowMs += waitedMs
  send(2, ...claims.slice(200), ["has", key])
  clock.mockRestore()
  expect(grantedCount() - firstCount).toBe(decidedCount)
  await expect.poll(() => [grantedCount(), listed()]).toEqual([205, [2]])
})

it("lists a group until it reports the end of the session, or answers that it has none", () => {
  const { directory, listed, send } = owning()
  for (const groupId of groupIds) send(groupId, ["has", key])
  send(2, ["gone", key])
  directory.lacks(3, key)
  expect(listed()).toEqual([4])
})

it("keeps a group listed whose session ends during a claim, since the claim may replace it", () => {
  const { listed, send, view } = owning()
  send(2, ["has", key])
  view.isClaimed = true
  send(2, ["gone", key])
  expect(listed()).toEqual([2])
})

it("asks a group whose list is incomplete, or was made for other owners", () => {
  const { listed, send, view } = owning()
  send(3, ["begin", view.layout])
  expect(listed()).toEqual([3])
  view.layout = "1,2,3,4,5"
  send(3, ["complete"])
  expect(listed()).toEqual(groupIds)
  send(2, ["begin", view.layout], ["complete"])
  expect(listed()).toEqual([3, 4])
})

it("asks all groups if the caller has newer metadata or other owners", () => {
  const newer = owning()
  expect(newer.claim(2, newer.view.version + 1)).toEqual(groupIds)
  const other = owning()
  other.send(2, ["begin", "1,2,3"], ["complete"])
  expect(other.claim(2)).toEqual(groupIds)
})

it("trusts a list while its group fails over, and ignores the former link", () => {
  const { directory, handlers, linkTo, listed, send } = owning()
  send(2, ["has", key])
  handlers.get(3)?.onClose("the owner of the group has stopped")
  directory.accept(linkTo(2))
  send(2, ["gone", key])
  expect(listed()).toEqual([2])
})

it("drops the list of a group that was offline, and makes the group call again", () => {
  const { closed, directory, listed, send, view } = owning()
  directory.retain((groupId) => groupId !== 3)
  send(3, ["begin", view.layout], ["complete"])
  expect([listed(), closed]).toEqual([[3], [3]])
})

it("gets a caller's sessions when it calls and when the owners change, and fails the claims of a link that ends", () => {
  const { directory, linkTo, listed, time, view } = owning()
  const sessions = [key]
  const caller = new DirectoryCaller({
    time,
    layout: () => view.layout,
    version: () => 0,
    ownerOf: () => 1,
    keys: () => sessions.values()
  })
  const host = directory.accept(linkTo(2, (frame) => calling.onFrame(frame)))
  const calling = caller.connected(
    1,
    linkTo(1, (frame) => host.onFrame(frame))
  )
  const settle = () => {
    for (let round = 0; round < 3; round++) {
      time.advance(20)
      time.endTick()
    }
  }
  const isListed = (one: string) => listed(one).includes(2)
  settle()
  expect([key, "default\0other"].map(isListed)).toEqual([true, false])

  view.layout = "1,2,3"
  sessions[0] = "default\0other"
  caller.layoutChanged()
  settle()
  expect([key, "default\0other"].map(isListed)).toEqual([false, true])

  const answers: Array<Granted | undefined> = []
  caller.claim(1, key, true, (granted) => void answers.push(granted))
  settle()
  caller.claim(1, key, true, (granted) => void answers.push(granted))
  calling.onClose("the owner has stopped")
  expect(answers).toEqual([{ number: 1, home: 2, isUncertain: false }, undefined])
})

it("does not scan the sessions for a link that has closed", () => {
  const { linkTo, time } = owning()
  let count = 0
  function* keys() {
    for (; count < 10_000; count++) yield key
  }
  const caller = new DirectoryCaller({ time, layout: () => "", version: () => 0, ownerOf: () => 1, keys })
  caller.connected(1, linkTo(1)).onClose("the group is starting")
  time.advance(20)
  expect(count).toBe(0)
  const calling = caller.connected(1, linkTo(1))
  time.advance(20)
  const countAtClose = count
  calling.onClose("the group has moved")
  time.endTick()
  expect([countAtClose > 0, countAtClose < 10_000, count]).toEqual([true, true, countAtClose])
})
