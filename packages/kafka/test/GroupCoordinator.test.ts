/**
 * Consumer groups, request by request, and over restarts.
 */
import { readFileSync } from "node:fs"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import { describe, expect, it } from "vitest"
import type { JoinRequest, JoinResult, SyncResult } from "../src/groups/core/GroupMessages.js"
import {
  decodeGroup,
  decodeOffset,
  encodeGroup,
  encodeOffset,
  groupKey,
  offsetKey,
  readGroupKey
} from "../src/groups/core/GroupRecords.js"
import { GroupCoordinator } from "../src/groups/GroupCoordinator.js"
import { defaultGroupLimits } from "../src/options/GroupCoordinatorLimits.js"

const limits = { ...defaultGroupLimits, initialRebalanceDelayMs: 100 }
const shardId = { tenant: "default", topic: "__consumer_offsets", partition: 0 }

/** What a consumer says: version 0, one topic, no user data. */
const subscription = (topic: string) => {
  const bytes = Buffer.alloc(2 + 4 + 2 + topic.length + 4)
  bytes.writeInt32BE(1, 2)
  bytes.writeInt16BE(topic.length, 6)
  bytes.write(topic, 8)
  return bytes
}

class World {
  readonly time = new ManualTime()
  shard = new ManualShard(shardId)
  coordinator!: GroupCoordinator
  private ids = 0

  static async start(): Promise<World> {
    const world = new World()
    await world.restart()
    return world
  }

  async restart(): Promise<void> {
    this.shard = this.shard.afterCrash(0)
    this.coordinator = await Effect.runPromise(GroupCoordinator.open(this.shard, this.time, limits))
  }

  /** Everything on its way to the disk gets there. */
  settle(): void {
    while (this.time.pending + this.shard.waiting > 0) {
      this.time.endTick()
      this.shard.commit()
    }
  }

  join(request: Partial<JoinRequest> = {}): { result?: JoinResult } {
    const heard: { result?: JoinResult } = {}
    this.coordinator.join(
      "g",
      {
        memberId: "",
        instanceId: undefined,
        clientId: "c",
        clientHost: "/127.0.0.1",
        sessionTimeoutMs: 10_000,
        rebalanceTimeoutMs: 30_000,
        protocolType: "consumer",
        protocols: [{ name: "range", metadata: subscription("t") }],
        newMemberId: `m${++this.ids}`,
        takesMemberId: false,
        canSkipAssignment: true,
        ...request
      },
      (result) => {
        heard.result = result
      }
    )
    this.settle()
    return heard
  }

  sync(joined: JoinResult | undefined, assignments: Readonly<Record<string, string>> = {}): { result?: SyncResult } {
    const heard: { result?: SyncResult } = {}
    this.coordinator.sync(
      "g",
      {
        memberId: joined?.memberId ?? "",
        instanceId: undefined,
        generation: joined?.generation ?? -1,
        protocolType: undefined,
        protocolName: undefined,
        assignments: new Map(Object.entries(assignments).map(([member, part]) => [member, Buffer.from(part)]))
      },
      (result) => {
        heard.result = result
      }
    )
    this.settle()
    return heard
  }

  heartbeat(memberId: string, generation: number, instanceId?: string) {
    return this.coordinator.heartbeat("g", { memberId, generation, instanceId })
  }

  commit(offset: number, by = { memberId: "", generation: -1, instanceId: undefined }): string {
    let answer = "waits"
    const committed = { offset, leaderEpoch: -1, metadata: "", committedMs: this.time.nowMs() }
    const problem = this.coordinator.commit("g", by, [{ topic: "t", partition: 0, committed }], (error) => {
      answer = error === undefined ? "stored" : error.reason
    })
    this.settle()
    return problem ?? answer
  }

  /** Two members, m1 leads, in generation 1 and with their parts. */
  async pair(first: Partial<JoinRequest> = {}, second: Partial<JoinRequest> = {}): Promise<void> {
    const [a, b] = [this.join(first), this.join(second)]
    this.time.advance(200)
    this.settle()
    expect(a.result).toMatchObject({ error: undefined, generation: 1, leaderId: "m1", memberId: "m1" })
    expect(a.result?.members.map(({ memberId }) => memberId)).toEqual(["m1", "m2"])
    expect(b.result).toMatchObject({ error: undefined, generation: 1, leaderId: "m1", memberId: "m2", members: [] })
    const waiting = this.sync(b.result)
    expect(waiting.result).toBeUndefined()
    expect(this.sync(a.result, { m1: "one", m2: "two" }).result?.assignment.toString()).toBe("one")
    expect(waiting.result?.assignment.toString()).toBe("two")
  }
}

describe("consumer groups", () => {
  it("share out, and share out again when somebody comes or goes", async () => {
    const world = await World.start()
    await world.pair()
    expect(world.heartbeat("m2", 1)).toBeUndefined()
    expect(world.heartbeat("m2", 0)).toBe("illegalGeneration")
    const third = world.join()
    expect(world.heartbeat("m2", 1)).toBe("rebalanceInProgress")
    const again = [world.join({ memberId: "m1" }), world.join({ memberId: "m2" })]
    expect([third, ...again].map(({ result }) => result?.generation)).toEqual([2, 2, 2])
    expect(world.coordinator.leave("g", [{ memberId: "m1", instanceId: undefined }])).toEqual([undefined])
    expect(world.sync(again[1]?.result).result?.error).toBe("rebalanceInProgress")
    expect(world.heartbeat("m1", 2)).toBe("unknownMemberId")
  })

  it.each([false, true])("bring members that left back after a crash only until they were told (told: %s)", async (isSettled) => {
    const world = await World.start()
    await world.pair()
    for (const memberId of ["m1", "m2"]) world.coordinator.leave("g", [{ memberId, instanceId: undefined }])
    let isTold = false
    world.coordinator.whenWritten("g", () => {
      isTold = true
    })
    if (isSettled) world.settle()
    expect(isTold).toBe(isSettled)
    await world.restart()
    expect(world.heartbeat("m2", 1)).toBe(isSettled ? "unknownMemberId" : undefined)
  })

  it("let go of who is silent, does not join again or does not ask for its part", async () => {
    const world = await World.start()
    await world.pair()
    world.time.advance(6000)
    world.heartbeat("m1", 1)
    world.time.advance(6000)
    expect(world.heartbeat("m1", 1)).toBe("rebalanceInProgress")
    const alone = world.join({ memberId: "m1" })
    expect(alone.result?.members).toHaveLength(1)
    // It never asks for its part.
    for (let beat = 0; beat < 4; beat++) {
      world.time.advance(8000)
      world.heartbeat("m1", 2)
    }
    expect(world.heartbeat("m1", 2)).toBe("unknownMemberId")
    world.settle()
    expect(world.coordinator.group("g")?.classic.state).toBe("empty")
  })

  it("keep the part of a static member that comes back, and fence who was there under its name", async () => {
    const world = await World.start()
    await world.pair({ instanceId: "a" }, { instanceId: "b" })
    const back = world.join({ instanceId: "a" })
    expect(back.result).toMatchObject({ generation: 1, memberId: "m3", leaderId: "m3", skipAssignment: true })
    expect(world.heartbeat("m1", 1, "a")).toBe("fencedInstanceId")
    expect(world.heartbeat("m2", 1, "b")).toBeUndefined()
    expect(world.sync(back.result).result?.assignment.toString()).toBe("one")
    // One that cannot skip its assignment does not learn that it leads.
    expect(world.join({ instanceId: "a", canSkipAssignment: false }).result).toMatchObject({ leaderId: "m3", members: [] })
    await world.restart()
    expect(world.heartbeat("m4", 1, "a")).toBeUndefined()
  })

  it("tell an id first to who can join with it, and refuse what does not fit", async () => {
    const world = await World.start()
    const told = world.join({ takesMemberId: true })
    expect(told.result).toMatchObject({ error: "memberIdRequired", memberId: "m1" })
    const joined = world.join({ memberId: "m1", takesMemberId: true })
    world.time.advance(200)
    expect(joined.result?.error).toBeUndefined()
    expect(world.join({ protocolType: "connect" }).result?.error).toBe("inconsistentGroupProtocol")
    expect(world.join({ protocols: [{ name: "sticky", metadata: subscription("t") }] }).result?.error).toBe(
      "inconsistentGroupProtocol"
    )
    expect(world.join({ memberId: "nobody" }).result?.error).toBe("unknownMemberId")
  })

  it("go on after a restart from what was committed", async () => {
    const world = await World.start()
    await world.pair()
    const member = { memberId: "m2", generation: 1, instanceId: undefined }
    expect(world.commit(41, member)).toBe("stored")
    expect(world.commit(42)).toBe("unknownMemberId")
    expect(world.commit(43, { ...member, generation: 0 })).toBe("illegalGeneration")
    await world.restart()
    expect(world.coordinator.group("g")?.offsets.get("t", 0)?.offset).toBe(41)
    expect(world.heartbeat("m2", 1)).toBeUndefined()
    expect(world.sync({ memberId: "m2", generation: 1 } as JoinResult).result?.assignment.toString()).toBe("two")
    world.shard.broken = true
    expect(world.commit(44, member)).toBe("io")
    expect(world.coordinator.group("g")?.offsets.get("t", 0)?.offset).toBe(41)
  })

  it("are deleted when nobody is in them, or when their offsets are too old", async () => {
    const world = await World.start()
    await world.pair()
    const remove = () => world.coordinator.remove("g", () => {})
    expect(remove()).toBe("nonEmptyGroup")
    world.commit(5, { memberId: "m1", generation: 1, instanceId: undefined })
    world.time.advance(60_000)
    world.settle()
    expect(world.coordinator.group("g")?.classic.state).toBe("empty")
    world.time.advance(7 * 86_400_000 - 60_000)
    world.coordinator.maintain()
    world.settle()
    expect(world.coordinator.size).toBe(1)
    world.time.advance(120_000)
    world.coordinator.maintain()
    world.settle()
    expect(world.coordinator.size).toBe(0)
    world.commit(6)
    expect(remove()).toBeUndefined()
    world.settle()
    expect(remove()).toBe("groupIdNotFound")
    await world.restart()
    expect(world.coordinator.size).toBe(0)
  })
})

describe("group records", () => {
  const golden = (name: string): Buffer => readFileSync(new URL(`../../../schemas/golden/${name}.bin`, import.meta.url))
  const member = {
    instanceId: "i",
    clientId: "c",
    clientHost: "/127.0.0.1",
    rebalanceTimeoutMs: 300_000,
    sessionTimeoutMs: 45_000
  }
  const group = {
    protocolType: "consumer",
    generation: 7,
    protocolName: "range",
    leaderId: "é-1",
    members: [
      { ...member, memberId: "é-1", metadata: subscription("t"), assignment: Buffer.from("part") },
      { ...member, memberId: "2", instanceId: undefined, metadata: subscription("t"), assignment: Buffer.alloc(0) }
    ]
  }
  const empty = { protocolType: "", generation: 8, protocolName: undefined, leaderId: undefined, members: [] }
  const offset = { offset: 123_456_789_012, leaderEpoch: 3, metadata: "note", committedMs: 1_700_000_000_123 }

  it("have the bytes of Kafka's and are read back from them", () => {
    const bytes = [
      groupKey("g"),
      encodeGroup(group, 1_700_000_000_123),
      encodeGroup(empty, 0),
      offsetKey("g", "t", 65_535),
      encodeOffset(offset)
    ]
    expect(Buffer.concat(bytes)).toEqual(golden("consumer-offsets-3"))
    expect(decodeGroup(bytes[1] as Buffer)).toEqual({ ...group, sinceMs: 1_700_000_000_123 })
    expect(decodeGroup(bytes[2] as Buffer)).toEqual({ ...empty, sinceMs: 0 })
    expect(decodeOffset(bytes[4] as Buffer)).toEqual(offset)
    expect(readGroupKey(bytes[0] as Buffer)).toEqual({ kind: "group", group: "g" })
    expect(readGroupKey(bytes[3] as Buffer)).toEqual({ kind: "offset", group: "g", topic: "t", partition: 65_535 })
    expect(readGroupKey(Buffer.from([0, 3, 0, 1, 103]))).toBeUndefined()
  })
})

it("a group whose first offsets are on their way to the disk does not become a share group", async () => {
  const world = await World.start()
  const committed = { offset: 1, leaderEpoch: -1, metadata: "of a consumer", committedMs: world.time.nowMs() }
  const nobody = { memberId: "", generation: -1, instanceId: undefined }
  world.coordinator.commit("g", nobody, [{ topic: "t", partition: 0, committed }], () => {})
  const member = { ...nobody, memberId: "m", clientId: "c", clientHost: "/127.0.0.1", sessionTimeoutMs: 10_000 }
  const answers: Array<unknown> = []
  for (let tries = 0; tries < 2; tries++) {
    world.coordinator.modernHeartbeat("g", { ...member, type: "share", epoch: 0, isFull: true, topicNames: ["t"] }, (answer) =>
      answers.push(answer)
    )
    world.settle()
  }
  expect(answers).toMatchObject([{ error: "coordinatorNotAvailable" }, { error: "groupIdNotFound" }])
})
