/** A will is kept by a group that does not go offline together with the client's group. */
import { soleOwnership } from "@effectmq/cluster/ownership/Ownership"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { expect, it } from "vitest"
import type { KnownGroup } from "../src/cluster/KnownGroup.js"
import { PeerGroups } from "../src/cluster/PeerGroups.js"
import { everyGroup, noGroup } from "../src/cluster/wills/PeerWills.js"
import { Router } from "../src/cluster/routes/Router.js"

/** The keepers of the wills of many clients of group 1. The other groups are numbered from 2. */
const keepersAmong = (others: ReadonlyArray<Partial<KnownGroup>>): ReadonlyArray<number> => {
  const time = new ManualTime()
  const peers = new PeerGroups({
    groupId: 1,
    start: "start",
    router: new Router(time, () => 0.5),
    time,
    ownership: soleOwnership,
    open: () => {},
    warn: () => {}
  })
  const known = others.map((other, index) => ({
    groupId: index + 2,
    isOffline: false,
    isDedicated: false,
    isNear: false,
    ...other
  }))
  peers.follow(known, false)
  return [...new Set(Array.from({ length: 100 }, (_, index) => peers.willKeeperOf("default", `client-${index}`)))].sort()
}

it("spreads wills over the online groups of other processes, apart from dedicated ones", () => {
  expect(keepersAmong([{}, { isNear: true }, { isOffline: true }, { isDedicated: true }, {}])).toEqual([2, 6])
})

it("passes over groups that the loss of one node may take offline together with the client's", () => {
  expect(keepersAmong([{ failsTogether: "always" }, { failsTogether: "sometimes" }, { failsTogether: "never" }])).toEqual([4])
})

it("gives a will to every group if no single one survives all faults, and to none if none survives any", () => {
  expect(keepersAmong([{ failsTogether: "sometimes" }, { failsTogether: "always" }])).toEqual([everyGroup])
  expect(keepersAmong([{ failsTogether: "always" }, { isOffline: true }])).toEqual([noGroup])
})
