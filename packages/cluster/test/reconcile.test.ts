import { decide } from "@effectmq/metadata/core/deciders/decide"
import { changed, groupOf, groupsOf, implicitGroup, reducedTo } from "@effectmq/metadata/core/placement/Groups"
import { emptyImage, type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import { firstEpochOf, has, leaderEpochOf, moveOf } from "@effectmq/metadata/core/placement/Placement"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import * as Result from "effect/Result"
import { expect, it } from "vitest"
import { ownerStep } from "../src/groups/core/ownerStep.js"
import { reconcile } from "../src/placement/core/reconcile.js"
import { lossOf } from "../src/placement/GroupControl.js"
import { after, clusterOf, fenced, node, settled, stamp, withTenant } from "./images.js"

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

const retire = (image: Image, isDraining: boolean, ...nodeIds: ReadonlyArray<number>) =>
  after(
    image,
    ...[...image.locationsByNode.values()].flatMap((one) =>
      nodeIds.includes(one.nodeId) ? [{ _tag: "NodeLocated", ...one, isDraining } as const] : []
    )
  )
const process = { processOf: 1, groups: 1 }
const ownersOf = (image: Image) => groupsOf(image).map(({ owner }) => owner)

it("spreads the groups of retiring processes over the remaining ones, and gives them back", () => {
  const four = clusterOf(1, {}, process, process, process)
  expect(ownersOf(four)).toEqual([1, 2, 3, 4])
  const two = settled(retire(four, true, 3, 4))
  expect(ownersOf(two)).toEqual([1, 2, 1, 2])
  expect(reconcile(two)).toEqual([])
  expect(ownersOf(settled(retire(two, false, 3, 4)))).toEqual(ownersOf(four))
})

it("keeps the replica of a retiring process on its machine, although another machine is free", () => {
  const before = clusterOf(3, {}, {}, {}, {}, process)
  const others = groupOf(before, 5)?.replicas.filter((nodeId) => nodeId !== 5) ?? []
  expect(groupOf(settled(retire(before, true, 5)), 5)?.replicas).toEqual([1, ...others])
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

it("gives a draining node a new replica where a group would otherwise have too few", () => {
  const image = clusterOf(3, { isDraining: true }, {}, {})
  expect(groupsOf(image).map(({ replicas }) => replicas.length)).toEqual(groupsOf(image).map(() => 3))
  const short = changed(groupOf(image, 2) ?? implicitGroup(2), { replicas: [2, 3], inSync: [2, 3], target: [2, 3] })
  const groupsById = image.groupsById.set("2", short)
  expect(reconcile({ ...image, groupsById })).toMatchObject([{ groupId: 2, target: [2, 3, 1] }])
})

it("lets a new group begin with a majority of its replicas once it has waited long for the rest", () => {
  const group = changed(implicitGroup(1), { isNew: true, copies: 3, target: [1, 2, 3] })
  const upTo = (last: number) => (nodeId: number) => ({
    isInSync: nodeId <= last,
    canOwn: true,
    hasAll: true,
    lagBytes: 0,
    copiedBytes: 0
  })
  expect(ownerStep(group, upTo(2), false)).toBeUndefined()
  expect(ownerStep(group, upTo(1), false, true)).toBeUndefined()
  expect(ownerStep(group, upTo(2), false, true)).toEqual({ is: "changeReplicas", replicas: [1, 2] })
  const begun = changed(group, { replicas: [1, 2], inSync: [1, 2] })
  expect(ownerStep(begun, upTo(2), false, true)).toBeUndefined()
  expect(ownerStep(begun, upTo(3), false)).toEqual({ is: "changeReplicas", replicas: [1, 2, 3] })
})

const withFullDisks =
  (...nodeIds: ReadonlyArray<number>) =>
  (nodeId: number) => ({
    isInSync: true,
    canOwn: true,
    hasAll: true,
    lagBytes: 0,
    copiedBytes: 0,
    isDiskFull: nodeIds.includes(nodeId)
  })

const awayFromNode2 = changed(implicitGroup(1), { copies: 3, replicas: [1, 2, 3], inSync: [1, 2, 3], target: [2, 1, 3] })

it("does not return a group from a node with room to a preferred node whose disk is full", () => {
  expect(ownerStep(awayFromNode2, withFullDisks(), false)).toMatchObject({ is: "handOver", to: 2 })
  expect(ownerStep(awayFromNode2, withFullDisks(2), false)).toBeUndefined()
  expect(ownerStep(awayFromNode2, withFullDisks(2, 3), false)).toBeUndefined()
})

it("returns a group to its preferred node if both disks are full, unless that node cannot write", () => {
  const allFull = withFullDisks(1, 2, 3)
  expect(ownerStep(awayFromNode2, allFull, false)).toMatchObject({ is: "handOver", to: 2 })
  expect(ownerStep(awayFromNode2, withFullDisks(1, 2), false)).toMatchObject({ is: "handOver", to: 2 })
  expect(ownerStep(awayFromNode2, (nodeId) => ({ ...allFull(nodeId), canOwn: nodeId !== 2 }), false)).toBeUndefined()
})

it("drains a node whose disk is full to a node with room, or else to another full one", () => {
  const group = changed(implicitGroup(1), { copies: 2, replicas: [1, 2], inSync: [1, 2], target: [2, 3] })
  expect(ownerStep(group, withFullDisks(1, 2), false)).toEqual({ is: "handOver", to: 3, replicas: [2, 3] })
  expect(ownerStep(group, withFullDisks(1, 2, 3), false)).toEqual({ is: "handOver", to: 2, replicas: [2, 3] })
})

it("names the groups that go with a node", () => {
  expect(lossOf(clusterOf(1, {}, {}), 1, []).lostGroups).toEqual([1, 1001])
  expect(lossOf(clusterOf(3, {}, {}, {}), 1, [])).toMatchObject({ lostGroups: [], reducedGroups: [] })
})

it("refuses a change that was decided on an older revision", () => {
  const image = clusterOf(3, {}, {}, {})
  const groups = [changed(implicitGroup(1), {})]
  expect(decide(image, { _tag: "ChangeGroups", ...stamp, groups, locations: [] })).toMatchObject({
    failure: { field: "revision" }
  })
})

const decided = (image: Image, command: MetadataCommand) =>
  after(image, ...Result.getOrThrow(decide(image, { ...command, commandId: `c${image.version}` })).events)
const topic = { ...stamp, tenant: "default", name: "t" }
const groupsOfTopic = (image: Image, name = "t") => topicOf(image, "default", name)?.owners?.map((id) => groupOf(image, id)) ?? []

it("places a topic that chooses its replicas in dedicated groups, which other topics avoid", () => {
  const image = settled(
    decided(withTenant(clusterOf(3, {}, {}, {})), { _tag: "CreateTopic", ...topic, partitions: 6, replicas: 2 })
  )
  expect(groupsOfTopic(image).map((group) => [group?.isDedicated, group?.replicas.length])).toEqual(Array(6).fill([true, 2]))
  expect(new Set(groupsOfTopic(image).map((group) => group?.owner)).size).toBe(3)
  for (const replicas of [undefined, 3]) {
    const usual = decided(image, { _tag: "CreateTopic", ...topic, name: "u", partitions: 12, replicas })
    expect(groupsOfTopic(usual, "u").filter((group) => group?.isDedicated)).toEqual([])
  }
  expect(groupsOf(decided(image, { _tag: "CreateTopic", ...topic, name: "u", replicas: 2 }))).toEqual(groupsOf(image))
  expect(decide(image, { _tag: "CreateTopic", ...topic, name: "u", replicas: 4 })).toMatchObject({
    failure: { field: "replicas" }
  })
})

it("gives assigned partitions exactly their replicas", () => {
  const assignment = [
    [3, 1],
    [2, 3],
    [3, 1]
  ]
  const cluster = withTenant(clusterOf(3, {}, {}, {}))
  const image = settled(decided(cluster, { _tag: "CreateTopic", ...topic, partitions: 3, assignment }))
  expect(groupsOfTopic(image).map((group) => group?.target)).toEqual(assignment)
  for (const nodeIds of [[1, 1], [9]])
    expect(decide(cluster, { _tag: "CreateTopic", ...topic, assignment: [nodeIds] })).toMatchObject({
      failure: { field: "assignment" }
    })
})

it("never takes replicas from other data when a topic asks for fewer", () => {
  const create = (image: Image, name: string) =>
    decided(image, { _tag: "CreateTopic", ...topic, name, partitions: 3, replicas: 2 })
  const fewer = (image: Image) =>
    groupsOfTopic(decided(image, { _tag: "ConfigureTopic", ...topic, replicas: 1 })).map((one) => one?.copies)
  const alone = create(withTenant(clusterOf(3, {}, {}, {})), "t")
  expect(fewer(alone)).toEqual([1, 1, 1])
  expect(fewer(create(alone, "u"))).toEqual([2, 2, 2])
  expect(fewer(create(withTenant(clusterOf(2, {}, {}, {})), "t"))).toEqual([2, 2, 2])
})

it("gives added partitions as many replicas as their topic has, and no other topic takes them away", () => {
  const created = decided(withTenant(clusterOf(3, {}, {}, {}, {})), { _tag: "CreateTopic", ...topic })
  const grow = { _tag: "ConfigureTopic", ...topic, partitions: 2 } as const
  expect(decide(created, { ...grow, assignment: [[1]] })).toMatchObject({ failure: { field: "assignment" } })
  const assignment = [[4, 3, 2]]
  const shared = decided(decided(created, { ...grow, assignment }), { _tag: "CreateTopic", ...topic, name: "u", assignment })
  const image = decided(shared, { _tag: "ConfigureTopic", ...topic, name: "u", replicas: 1 })
  expect(groupsOfTopic(image, "u")).toEqual([groupsOfTopic(image)[1]])
  expect(groupsOfTopic(image)[1]).toMatchObject({ isDedicated: true, copies: 3 })
})

/** Journal nodes from 1 on, and brokers from 11 on. */
const servicesOf = (journals: number, brokers: number): Image =>
  settled(
    after(
      emptyImage,
      ...Array.from(
        { length: journals },
        (_, at): Array<MetadataEvent> => [
          { _tag: "NodeRegistered", ...node(at + 1), roles: ["journal"], registeredAtMs: 0 },
          { _tag: "NodeLocated", nodeId: at + 1, host: `host-${at}`, groups: 0, replicas: 3, isDraining: false },
          { _tag: "GroupPut", ...reducedTo(implicitGroup(at + 1), () => false) }
        ]
      ).flat(),
      ...Array.from({ length: brokers }, (_, at) => broker(11 + at)).flat()
    )
  )
const broker = (nodeId: number): Array<MetadataEvent> => [
  { _tag: "NodeRegistered", ...node(nodeId), isStoreless: true, registeredAtMs: 0 },
  { _tag: "NodeLocated", nodeId, host: "b", groups: 2, isDraining: false }
]

it("has brokers own the groups that journal nodes store, once there are enough of those", () => {
  expect(groupsOf(servicesOf(2, 2))).toEqual([])
  const image = servicesOf(3, 2)
  expect(groupsOf(image).map(({ owner, replicas }) => [owner, [...replicas].sort()])).toEqual(
    [11, 12, 11, 12].map((id) => [id, [1, 2, 3]])
  )
  expect(reconcile(image)).toEqual([])
  expect(reconcile(fenced(image, 1)).map(({ owner, primary }) => [owner, primary !== 1])).toEqual([
    [11, true],
    [12, true]
  ])
})

it("replaces a broker without a new group or replica", () => {
  const image = servicesOf(3, 2)
  expect(reconcile(fenced(image, 11))).toMatchObject(Array(2).fill({ owner: 12, broker: 11, epoch: 2 }))
  const replaced = settled(after(fenced(image, 11), ...broker(13)), [11])
  expect(groupsOf(replaced).map(({ replicas }) => replicas)).toEqual(groupsOf(image).map(({ replicas }) => replicas))
  expect(groupsOf(replaced).map(({ owner }) => owner)).toEqual([13, 12, 13, 12])
})

it("refuses a node that stores replicas and returns without the role journal", () => {
  expect(decide(clusterOf(3, {}, {}, {}), { _tag: "RegisterNode", ...stamp, ...node(1), isStoreless: true })).toMatchObject({
    failure: { _tag: "InvalidMembership" }
  })
})

it("moves a partition only for the owner that read its last records, and keeps note of every copy", () => {
  let image = clusterOf(3, {}, {}, {}, {})
  const submit = (command: object) => {
    const decided = decide(image, {
      atMs: 1,
      commandId: `c${image.version}`,
      tenant: "default",
      name: "t",
      ...command
    } as MetadataCommand)
    if (Result.isSuccess(decided)) image = after(image, ...decided.success.events)
    return Result.isSuccess(decided) ? "done" : decided.failure.message
  }
  submit({ _tag: "CreateTenant", quota: {} })
  submit({ _tag: "CreateTopic", partitions: 2 })
  const topic = () => topicOf(image, "default", "t") as Topic
  const place = { topicId: topic().topicId, partition: 1 }
  const [other, from = 0] = topic().owners ?? []
  const step = (groupId: number, name: string, more = {}) =>
    submit({ _tag: "AdvanceMove", ...place, groupId, epoch: groupOf(image, groupId)?.epoch, engine: "file", step: name, ...more })
  const begin = (replicas: ReadonlyArray<number>) => {
    expect(submit({ _tag: "MovePartition", ...place, replicas })).toBe("done")
    return moveOf(topic(), 1)?.groupId ?? 0
  }
  const seal = (groupId: number) => {
    step(groupId, "seal")
    return { sealedAt: moveOf(topic(), 1)?.sealedAt }
  }
  expect(submit({ _tag: "MovePartition", ...place, replicas: [9] })).toContain("distinct ids")

  const abandoned = begin([4])
  const to = begin([4, 1])
  expect(step(abandoned, "seal")).toContain("does not move so")
  const first = seal(to)
  expect([has(image, from, topic(), 1), has(image, to, topic(), 1), has(image, other ?? 0, topic(), 0)]).toEqual([
    false,
    false,
    true
  ])
  step(from, "resume", first)
  expect(has(image, from, topic(), 1)).toBe(true)
  const second = seal(to)
  step(from, "resume", first)
  expect(step(to, "finish", first)).toContain("served again")
  expect(step(to, "finish", { ...second, epoch: -1 })).toContain("another owner")
  expect(step(to, "forget")).toContain("wanted")
  submit({ _tag: "ConfigureTopic", retentionMs: 5 })
  const epoch = leaderEpochOf(image, topic(), 1)
  expect(step(to, "finish", second)).toBe("done")

  expect(topic()).toMatchObject({ owners: [other, to], replicas: 2, copies: [{ groupId: abandoned }, { groupId: from }] })
  expect([leaderEpochOf(image, topic(), 1) > epoch, firstEpochOf(topic(), 1)]).toEqual([true, 0])
  for (const groupId of [abandoned, from]) step(groupId, "forget")
  expect(topic().copies).toBeUndefined()
})
