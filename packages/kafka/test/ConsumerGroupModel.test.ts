/**
 * Consumer groups of KIP-848 under random commands. The model is what the members believe they own: they act only on answers, and lose
 * some. Whatever happens, no two own a partition; once the faults end, all partitions have an owner.
 */
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import * as Effect from "effect/Effect"
import { afterEach, expect, it } from "vitest"
import type { JoinResult, SyncResult } from "../src/groups/core/GroupMessages.js"
import { GroupCoordinator } from "../src/groups/GroupCoordinator.js"
import { defaultGroupLimits } from "../src/options/GroupCoordinatorLimits.js"
import { keysOf, readAssignment } from "../src/groups/core/ConsumerProtocol.js"
import type { HeartbeatRequest, HeartbeatResult, Refusal } from "../src/groups/core/Heartbeat.js"
import { type GroupTopic, partitionKey, sortedKeys } from "../src/groups/core/PartitionKey.js"
import { limits } from "../src/limits.js"
import { below } from "./support/randomMessage.js"
import { subscriptionBytes } from "./support/subscriptionBytes.js"
import { TurnTime } from "./support/TurnTime.js"

const sessionTimeoutMs = 10_000
const rebalanceTimeoutMs = 20_000
const common = { clientId: "c", clientHost: "/h", sessionTimeoutMs, rebalanceTimeoutMs }

interface Member {
  readonly name: string
  readonly kind: "dynamic" | "static" | "classic"
  memberId: string
  epoch: number
  topicNames: ReadonlyArray<string>
  owned: Set<number>
  /** What it was last told to own. */
  told: ReadonlyArray<number>
  /** A member stops reading when it has had no answer for a session. */
  heardMs: number
}

class World {
  readonly time = new TurnTime()
  shard = new ManualShard()
  coordinator!: GroupCoordinator
  list: ReadonlyArray<GroupTopic> = ["a", "b"].map((name, at) => ({ name, topicId: at + 1, partitions: 3 }))
  readonly topics = { list: () => this.list, get: (name: string) => this.list.find((topic) => topic.name === name) }
  private ids = 0

  constructor(readonly limits = defaultGroupLimits) {}

  async restart(survivors = 0): Promise<this> {
    this.coordinator?.close()
    this.shard = this.shard.afterCrash(survivors)
    this.coordinator = await Effect.runPromise(GroupCoordinator.open(this.shard, this.time, this.limits, this.topics))
    return this
  }

  settle(isDone = () => false): void {
    while (this.time.pending + this.shard.waiting > 0 && !isDone()) {
      this.time.endTick()
      this.shard.commit()
    }
  }

  ask<A>(send: (answer: (result: A) => void) => void): A | undefined {
    let heard: A | undefined
    send((result) => {
      heard = result
    })
    // An unfinished assignment continues while the next commands run.
    this.settle(() => heard !== undefined && this.coordinator.group("g")?.modern?.isAssigning === true)
    return heard
  }

  beat(fields: Partial<HeartbeatRequest>, groupId = "g") {
    const first = { type: "consumer", memberId: "m", instanceId: undefined, epoch: 0, isFull: true, topicNames: ["a"] } as const
    const request = { ...common, ...first, owned: new Set<number>(), ...fields }
    return this.ask<HeartbeatResult | Refusal>((answer) => this.coordinator.modernHeartbeat(groupId, request, answer))
  }

  reset(member: Member): void {
    Object.assign(member, { memberId: `${member.name}-${++this.ids}`, epoch: 0, owned: new Set(), told: [] })
  }

  step(member: Member, losesAnswer: boolean): void {
    if (member.kind === "classic") return this.stepClassic(member, losesAnswer)
    const { epoch, memberId, owned, topicNames } = member
    const result = this.beat({
      memberId,
      instanceId: member.kind === "static" ? member.name : undefined,
      epoch,
      topicNames,
      owned
    })
    if (result === undefined || losesAnswer) return
    if ("error" in result) {
      if (result.error !== "coordinatorNotAvailable") Object.assign(member, { epoch: 0, owned: new Set(), told: [] })
      return
    }
    Object.assign(member, { epoch: result.epoch, told: result.assigned, heardMs: this.time.uptimeMs() })
    member.owned = new Set(member.told)
  }

  /** An eager consumer: it gives up everything before it joins. */
  private stepClassic(member: Member, losesAnswer: boolean): void {
    const identity = { memberId: member.memberId, instanceId: undefined }
    if (this.coordinator.heartbeat("g", { ...identity, generation: member.epoch }) === undefined) {
      member.heardMs = this.time.uptimeMs()
      return
    }
    Object.assign(member, { owned: new Set(), epoch: -1 })
    const protocols = [{ name: "range", metadata: subscriptionBytes(member.topicNames) }]
    const join = {
      ...common,
      ...identity,
      protocols,
      protocolType: "consumer",
      newMemberId: "",
      takesMemberId: true,
      canSkipAssignment: true
    }
    const joined = this.ask<JoinResult>((answer) => this.coordinator.join("g", join, answer))
    if (joined === undefined || joined.error !== undefined || losesAnswer) return
    const sync = {
      ...identity,
      generation: joined.generation,
      protocolType: undefined,
      protocolName: undefined,
      assignments: new Map()
    }
    const synced = this.ask<SyncResult>((answer) => this.coordinator.sync("g", sync, answer))
    if (synced === undefined || synced.error !== undefined) return
    const owned = new Set(keysOf(readAssignment(synced.assignment)?.assignedPartitions ?? [], this.topics))
    Object.assign(member, { owned, epoch: joined.generation, heardMs: this.time.uptimeMs() })
  }
}

const stateOf = ({ coordinator }: World) => {
  const state = coordinator.group("g")?.modern?.state
  return state && [state.epochs, state.subscriptionsById, state.assignmentsById, state.sizeBytes]
}

const usualLimits = { ...limits }
afterEach(() => void Object.assign(limits, usualLimits))

it.each(Array.from({ length: 60 }, (_, seed) => seed))("no partition has two owners, and all get one: seed %i", async (seed) => {
  // From seed 20 on, every assignment takes several steps.
  if (seed >= 20) Object.assign(limits, { assignmentFirstStepUnits: 0, assignmentStepUnits: seed % 20 })
  const random = new SeededRandom(seed)
  const world = await new World().restart()
  const members = (["dynamic", "dynamic", "static", "static", "classic", "classic"] as const).map((kind, at): Member => {
    return { name: `m${at}`, kind, memberId: `m${at}`, epoch: 0, topicNames: ["a", "b"], owned: new Set(), told: [], heardMs: 0 }
  })
  // While it is a member, the group keeps its type.
  const anchor = members[0] as Member
  const advance = (ms: number) => {
    world.step(anchor, false)
    world.time.advance(ms)
    world.settle()
    for (const member of members) if (world.time.uptimeMs() - member.heardMs >= sessionTimeoutMs) member.owned = new Set()
  }
  advance(0)
  for (let step = 0; step < 300; step++) {
    const member = members[below(random, members.length)] as Member
    const choice = below(random, 24)
    if (choice === 0) member.topicNames = [["a"], ["b"], ["a", "b"]][below(random, 3)] ?? []
    else if (choice === 1) world.list = world.list.map((one) => ({ ...one, partitions: one.partitions + below(random, 2) }))
    else if (choice === 2) advance(below(random, 4000))
    else if (choice === 3 && member !== anchor) world.reset(member)
    else if (choice === 4 && member !== anchor && member.kind !== "classic") {
      const instanceId = member.kind === "static" ? member.name : undefined
      world.beat({ memberId: member.memberId, instanceId, epoch: instanceId === undefined ? -1 : -2 })
      world.reset(member)
    } else if (choice === 5) {
      world.step(anchor, false)
      const before = stateOf(world)
      await world.restart()
      expect(stateOf(world)).toEqual(before)
    } else if (choice === 6) {
      world.shard.broken = true
      world.step(member, false)
      world.shard.broken = false
      if (below(random, 2) === 0) await world.restart()
    } else world.step(member, choice === 7)
    const owned = members.flatMap((one) => [...one.owned])
    expect(new Set(owned).size, `step ${step}`).toBe(owned.length)
  }
  for (const member of members) if (member.kind === "classic") member.epoch = -1
  for (let round = 0; round < 20; round++) {
    advance(1000)
    for (const member of members) world.step(member, false)
  }
  const wanted = world.list
    .filter(({ name }) => members.some(({ topicNames }) => topicNames.includes(name)))
    .flatMap(({ partitions, topicId }) => Array.from({ length: partitions }, (_, index) => partitionKey(topicId, index)))
  expect(sortedKeys(members.flatMap(({ owned }) => [...owned]))).toEqual(wanted)
  expect(world.coordinator.group("g")?.modern?.standing()).toBe("stable")
})

it("a member that does not revoke in time is removed, though it sends heartbeats", async () => {
  const world = await new World().restart()
  const { assigned, epoch } = world.beat({}) as HeartbeatResult
  world.beat({ memberId: "other" })
  const stubborn = () => world.beat({ epoch, owned: new Set(assigned) })
  for (let waitedMs = 0; waitedMs < rebalanceTimeoutMs; waitedMs += 5000) {
    expect(stubborn()).toMatchObject({ epoch })
    world.beat({ memberId: "other" })
    world.time.advance(5000)
  }
  expect(stubborn()).toMatchObject({ error: "unknownMemberId" })
  expect(world.beat({ memberId: "other" })).toMatchObject({ assigned })
})

it("members, memory and groups are limited, and a refused member leaves no group", async () => {
  const world = await new World({ ...defaultGroupLimits, membersPerGroupMax: 1, groupsMax: 2, bytesMax: 10_000 }).restart()
  world.beat({})
  expect(world.beat({ memberId: "second" })).toMatchObject({ error: "groupMaxSizeReached" })
  expect(world.beat({ topicNames: ["x".repeat(10_000)] }, "large")).toMatchObject({ error: "groupMaxSizeReached" })
  expect(world.beat({}, "h")).toMatchObject({ epoch: 2 })
  expect(world.beat({}, "i")).toMatchObject({ error: "coordinatorNotAvailable" })
})

it("an empty group without offsets goes, also from the log", async () => {
  const world = await new World().restart()
  world.beat({})
  world.time.advance(60_000)
  world.settle()
  world.coordinator.maintain()
  world.settle()
  expect([world.coordinator.size, (await world.restart()).coordinator.size]).toEqual([0, 0])
})

it("a group of classic members alone becomes a classic group, and rebalances also after a crash", async () => {
  const world = await new World().restart()
  world.beat({})
  const classic: Member = {
    name: "c",
    kind: "classic",
    memberId: "c",
    epoch: -1,
    topicNames: ["a"],
    owned: new Set(),
    told: [],
    heardMs: 0
  }
  world.step(classic, false)
  world.beat({ epoch: -1 })
  await world.restart()
  expect(world.coordinator.group("g")).toMatchObject({
    modern: undefined,
    classic: { state: "preparing", generation: classic.epoch }
  })
})

it("a restart keeps the members of a group above a lowered limit of partitions, and a rebalance does not", async () => {
  const limits = { ...defaultGroupLimits, partitionsPerGroupMax: 3 }
  const world = await new World(limits).restart()
  const { assigned = [], epoch } = world.beat({}) as HeartbeatResult
  limits.partitionsPerGroupMax = 2
  await world.restart()
  expect(world.beat({ epoch, owned: new Set(assigned) })).toMatchObject({ epoch, assigned })
  expect(world.beat({ memberId: "second" })).toMatchObject({ error: "groupMaxSizeReached" })
})

it("refuses the assignment of a classic group that has the memory for it, but does not fit into one record", async () => {
  const world = await new World({ ...defaultGroupLimits, initialRebalanceDelayMs: 0, bytesPerGroupMax: 2 ** 27 }).restart()
  Object.assign(world.shard, { appendBytesMax: () => 16 * 2 ** 20 })
  const identity = { memberId: "m", instanceId: undefined }
  const protocols = [{ name: "range", metadata: Buffer.alloc(9 * 2 ** 20) }]
  const join = { ...common, ...identity, memberId: "", newMemberId: "m", protocolType: "consumer", protocols }
  const request = { ...join, takesMemberId: false, canSkipAssignment: false }
  const { generation } = world.ask<JoinResult>((answer) => world.coordinator.join("g", request, answer)) as JoinResult
  const errorOf = (mebibytes: number) => {
    const assignments = new Map([["m", Buffer.alloc(mebibytes * 2 ** 20)]])
    const sync = { ...identity, generation, protocolType: undefined, protocolName: undefined, assignments }
    return (world.ask<SyncResult>((answer) => world.coordinator.sync("g", sync, answer)) as SyncResult).error
  }
  expect([errorOf(8), errorOf(6)]).toEqual(["groupMaxSizeReached", undefined])
})

it("counts the framing of a classic group's record, so an assignment that only just fits without it is refused", async () => {
  const world = await new World({ ...defaultGroupLimits, initialRebalanceDelayMs: 0 }).restart()
  Object.assign(world.shard, { appendBytesMax: () => 10_000 })
  const identity = { memberId: "m", instanceId: undefined }
  const protocols = [{ name: "range", metadata: Buffer.alloc(0) }]
  const join = { ...common, ...identity, memberId: "", newMemberId: "m", protocolType: "consumer", protocols }
  const request = { ...join, takesMemberId: false, canSkipAssignment: false }
  const { generation } = world.ask<JoinResult>((answer) => world.coordinator.join("g", request, answer)) as JoinResult
  const assignments = new Map([["m", Buffer.alloc(9900)]])
  const sync = { ...identity, generation, protocolType: undefined, protocolName: undefined, assignments }
  expect(world.ask((answer) => world.coordinator.sync("g", sync, answer))).toMatchObject({ error: "groupMaxSizeReached" })
})
