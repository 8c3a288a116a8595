import { decide } from "@effectmq/metadata/core/deciders/decide"
import { groupsOf, preferredOwnerOf } from "@effectmq/metadata/core/placement/Groups"
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import { offsetsTopic, slotCount } from "@effectmq/metadata/core/placement/Placement"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { AutomaticBalance, samplesPinned, samplesToBegin } from "../src/placement/core/AutomaticBalance.js"
import { balance, ownerLoads } from "../src/placement/core/balance.js"
import { GroupWeights, type Traffic } from "../src/placement/core/GroupWeights.js"
import { reconcile } from "../src/placement/core/reconcile.js"
import { TrafficMeter } from "../src/placement/core/TrafficMeter.js"
import { after, clusterOf, stamp, withTenant } from "./images.js"

const megabyte = 1_000_000

const withTopic = (image: Image, name: string, partitions: number): Image =>
  after(image, ...Result.getOrThrow(decide(image, { _tag: "CreateTopic", ...stamp, tenant: "default", name, partitions })).events)

const nodes = (count: number) => withTenant(clusterOf(3, ...Array.from({ length: count }, () => ({}))))

const moved = (image: Image, groups: ReadonlyArray<ShardGroup>): Image =>
  after(
    image,
    ...groups.map((group): MetadataEvent => {
      const { target } = group
      const places = { owner: preferredOwnerOf(group), primary: target[0] as number, replicas: target, inSync: target }
      return { _tag: "GroupPut", ...group, ...places }
    })
  )

/** The groups of the node carry `hot` bytes per second each, and all others `cold`. */
const hotNode = (image: Image, nodeId: number, hot: number, cold = 0): Traffic =>
  new Map(groupsOf(image).map(({ groupId, owner }) => [groupId, owner === nodeId ? hot : cold]))

/** Numbers from 0 to 1. */
const seeded = (seed: number) => () => {
  seed = (Math.imul(seed, 1_664_525) + 1_013_904_223) >>> 0
  return seed / 2 ** 32
}

describe("balance", () => {
  const image = withTopic(nodes(3), "orders", 12)

  it("separates two busy groups although partitions are even", () => {
    expect(balance(image)).toEqual([])
    const traffic = hotNode(image, 1, megabyte)
    const balanced = moved(image, balance(image, new GroupWeights(image, traffic)))
    const owners = groupsOf(balanced).flatMap(({ groupId, owner }) => (traffic.get(groupId) === megabyte ? [owner] : []))
    expect(new Set(owners).size).toBe(2)
  })

  it("goes by partitions while the cluster is quiet", () => {
    const weights = new GroupWeights(image, hotNode(image, 1, 2000))
    expect([weights.basis, balance(image, weights)]).toEqual(["partitions", []])
  })

  it("leaves an idle group beside a busy one, since moving it would relieve nobody", () => {
    expect(balance(image, new GroupWeights(image, new Map([[1, megabyte]])))).toEqual([])
  })

  it("moves a group that has traffic but no partitions", () => {
    const empty = nodes(3)
    expect(balance(empty, new GroupWeights(empty, hotNode(empty, 2, megabyte)))).toHaveLength(1)
  })

  it("never raises the highest load, and neither it nor the reconciler has more to do afterwards", () => {
    for (let seed = 1; seed <= 30; seed++) {
      const random = seeded(seed)
      const before = withTopic(nodes(3 + (seed % 7)), "orders", 24)
      const traffic = new Map(groupsOf(before).map(({ groupId }) => [groupId, Math.floor(random() ** 4 * 10 * megabyte)]))
      const weights = new GroupWeights(before, traffic)
      const balanced = moved(before, balance(before, weights))
      expect(Math.max(...ownerLoads(balanced, weights))).toBeLessThanOrEqual(Math.max(...ownerLoads(before, weights)))
      expect(reconcile(balanced)).toEqual([])
      expect(balance(balanced, weights), `seed ${seed}`).toEqual([])
    }
  })

  it("uses all of 100 nodes, also for slots", () => {
    const large = withTopic(nodes(100), offsetsTopic, slotCount)
    expect(new Set(topicOf(large, "default", offsetsTopic)?.owners).size).toBe(200)
    const weights = new GroupWeights(large, hotNode(large, 7, 10 * megabyte, megabyte / 10))
    const highest = (one: Image) => Math.max(...ownerLoads(one, weights))
    expect(highest(moved(large, balance(large, weights)))).toBeLessThan(0.55 * highest(large))
  })
})

describe("automatic balancing", () => {
  const first = withTopic(nodes(3), "orders", 12)
  /** The samples, from 1 on, at which groups moved. */
  const run = (samples: number, trafficAt: (sample: number, image: Image) => Traffic) => {
    const automatic = new AutomaticBalance()
    const moves: Array<{ readonly sample: number; readonly groupId: number }> = []
    for (let [sample, image] = [1, first]; sample <= samples; sample++) {
      const groups = automatic.groupMoves(image, trafficAt(sample, image))
      moves.push(...groups.map(({ groupId }) => ({ sample, groupId })))
      image = moved(image, groups)
    }
    return moves
  }

  it("moves one group once an imbalance has lasted, and then rests", () => {
    expect(run(200, () => hotNode(first, 1, megabyte)).map(({ sample }) => sample)).toEqual([samplesToBegin])
  })

  it("ignores noise, short bursts and quiet nights", () => {
    const random = seeded(1)
    const noisy = () => new Map(groupsOf(first).map(({ groupId }) => [groupId, megabyte * (0.6 + 0.8 * random())]))
    expect(run(1000, noisy)).toEqual([])
    expect(run(200, (sample) => hotNode(first, 1, sample % samplesToBegin === 0 ? megabyte : 9 * megabyte, megabyte))).toEqual([])
    expect(run(200, () => hotNode(first, 1, 1000))).toEqual([])
  })

  it("does not move a group back and forth when the load follows it", () => {
    const busiest = (image: Image) => [1, 2, 3].find((id) => groupsOf(image).filter(({ owner }) => owner === id).length >= 2) ?? 1
    const moves = run(300, (_, image) => hotNode(image, busiest(image), megabyte))
    expect(moves.length).toBeGreaterThan(1)
    for (const [at, { groupId, sample }] of moves.entries()) {
      const previous = moves.slice(0, at).findLast((move) => move.groupId === groupId)
      expect(sample - (previous?.sample ?? -samplesPinned)).toBeGreaterThanOrEqual(samplesPinned)
    }
  })

  it("spreads connections once for each set of brokers, unless that has helped", () => {
    const automatic = new AutomaticBalance()
    const spreads = (...counts: ReadonlyArray<number>) =>
      Array.from({ length: 20 }, () => automatic.spreadsConnections(new Map(counts.entries()))).filter(Boolean).length
    expect([spreads(100, 100, 60), spreads(100, 100, 0), spreads(100, 100, 0)]).toEqual([0, 1, 0])
    expect([spreads(100, 100, 0, 0), spreads(50, 50, 50, 50), spreads(100, 100, 0, 0)]).toEqual([1, 0, 1])
  })
})

it("the meters of a group's former and present owner add up to its traffic", () => {
  const [former, present] = [new TrafficMeter(), new TrafficMeter()]
  for (let second = 1; second <= 620; second++) (second <= 600 ? former : present).add(5000, second * 1000)
  expect((former.bytesPerSecond(620_000) + present.bytesPerSecond(620_000)) / 5000).toBeCloseTo(1, 1)
  expect(present.bytesPerSecond(3_600_000)).toBe(0)
})
