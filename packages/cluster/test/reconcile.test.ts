import { apply } from "@effectmq/metadata/core/apply"
import { decide } from "@effectmq/metadata/core/decide"
import { changed, groupOf, groupsOf, implicitGroup } from "@effectmq/metadata/core/Groups"
import { emptyImage, type Image } from "@effectmq/metadata/core/Image"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { NodeLocation } from "@effectmq/schemas/metadata/ShardGroup"
import { expect, it } from "vitest"
import { reconcile } from "../src/core/reconcile.js"
import { lossOf } from "../src/GroupControl.js"

const after = (image: Image, ...events: ReadonlyArray<MetadataEvent>) =>
  events.reduce((now, event) => apply(now, event, now.version + 1), image)
const fenced = (image: Image, nodeId: number) => after(image, { _tag: "NodeFenced", nodeId, fencedAtMs: 1 })
const node = (nodeId: number, version = "0.6.0") => ({ nodeId, name: "n", version, addresses: [], roles: ["broker"] }) as const
const stamp = { commandId: "c", atMs: 1 }

/** Nodes from 1 on, with every group at its target. */
const clusterOf = (copies: number, ...locations: ReadonlyArray<Partial<NodeLocation>>): Image => {
  const joined = after(
    emptyImage,
    ...locations.flatMap(
      (location, at): Array<MetadataEvent> => [
        { _tag: "NodeRegistered", ...node(at + 1), registeredAtMs: 0 },
        { _tag: "NodeLocated", nodeId: at + 1, host: `host-${at}`, groups: 2, isDraining: false, ...location },
        { _tag: "GroupPut", ...changed(implicitGroup(at + 1), { copies }) }
      ]
    )
  )
  const moved = reconcile(joined).map(
    (one): MetadataEvent => ({
      _tag: "GroupPut",
      ...one,
      owner: one.target[0] as number,
      replicas: one.target,
      inSync: one.target
    })
  )
  return after(joined, ...moved)
}

it("gives each node its groups, spreads their replicas over racks, and then rests", () => {
  const racks = ["a", "a", "b", "b", "c"]
  const image = clusterOf(3, ...racks.map((rack) => ({ rack })))
  expect(
    groupsOf(image)
      .map(({ owner }) => owner)
      .sort()
  ).toEqual([1, 1, 2, 2, 3, 3, 4, 4, 5, 5])
  for (const { replicas } of groupsOf(image)) expect(replicas.map((nodeId) => racks[nodeId - 1]).sort()).toEqual(["a", "b", "c"])
  expect(reconcile(image)).toEqual([])
})

it("keeps one replica on the processes of a node", () => {
  expect(groupOf(clusterOf(3, {}, {}, { processOf: 1, groups: 1 }), 3)?.replicas).toEqual([3, 2])
})

it("replaces a fenced owner in a new epoch, unless no majority is left", () => {
  const image = fenced(clusterOf(3, {}, {}, {}), 1)
  expect(reconcile(image)).toMatchObject([
    { groupId: 1, owner: 2, epoch: 1, isOpen: false },
    { owner: 3, epoch: 2 }
  ])
  expect(reconcile(fenced(image, 2))).toEqual([])
})

it("rebuilds the replicas of a node that is given up, if there is a spare one", () => {
  const keepsFirst = (image: Image, givenUp: ReadonlyArray<number>) =>
    reconcile(fenced(image, 1), new Set(givenUp)).some(({ target }) => target.includes(1))
  expect(keepsFirst(clusterOf(3, {}, {}, {}, {}), [])).toBe(true)
  expect(keepsFirst(clusterOf(3, {}, {}, {}, {}), [1])).toBe(false)
  expect(keepsFirst(clusterOf(3, {}, {}, {}), [1])).toBe(true)
})

it("leaves a draining node its replicas where nobody else can take them", () => {
  const image = clusterOf(3, { isDraining: true }, {}, {})
  expect(groupsOf(image).filter(({ owner }) => owner === 1)).toEqual([])
  expect(groupOf(image, 1)?.replicas).toHaveLength(3)
})

it("names the groups that go with a node", () => {
  expect(lossOf(clusterOf(1, {}, {}), 1, []).lostGroups).toEqual([1, 1001])
  expect(lossOf(clusterOf(3, {}, {}, {}), 1, [])).toMatchObject({ lostGroups: [], reducedGroups: [] })
})

it("refuses a change that was decided on an older revision, and a node that could not read groups", () => {
  const image = clusterOf(3, {}, {}, {})
  const groups = [changed(implicitGroup(1), {})]
  expect(decide(image, { _tag: "ChangeGroups", ...stamp, groups, locations: [] })).toMatchObject({ left: { field: "revision" } })
  expect(decide(image, { _tag: "RegisterNode", ...stamp, ...node(4, "0.5.0") })).toMatchObject({
    left: { _tag: "UpgradeNeeded" }
  })
})
