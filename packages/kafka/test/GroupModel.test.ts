/**
 * Consumers that follow the protocol, against a coordinator that crashes, a log that refuses and each other: nobody reads what another
 * one reads in the same generation, commits last, and all agree once it is quiet.
 */
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import * as Effect from "effect/Effect"
import { describe, expect, it } from "vitest"
import type { GroupError, JoinResult } from "../src/groups/core/GroupMessages.js"
import { GroupCoordinator } from "../src/groups/GroupCoordinator.js"
import { defaultGroupLimits } from "../src/options/GroupCoordinatorLimits.js"

const partitions = 6
const limits = { ...defaultGroupLimits, initialRebalanceDelayMs: 50 }

interface World {
  readonly random: SeededRandom
  readonly time: ManualTime
  shard: ManualShard
  coordinator: GroupCoordinator
  /** Who was given which partition, by generation and partition. */
  readonly owners: Map<string, string>
  /** Offsets by partition: acknowledged, and the highest that was tried. */
  readonly acknowledged: Map<number, number>
  tried: number
  life: number
}

class Consumer {
  memberId = ""
  generation = -1
  part: ReadonlyArray<number> | undefined
  isAlive = true
  private isWaiting = false
  /** Has joined, and asks for its part when it comes to it. */
  private joined: JoinResult | undefined
  private life = 0

  constructor(
    readonly name: string,
    private readonly instanceId: string | undefined,
    private readonly world: World
  ) {}

  /** One step of what a client does. */
  step(): void {
    if (this.life !== this.world.life) {
      this.life = this.world.life
      this.isWaiting = false
    }
    if (!this.isAlive || this.isWaiting) return
    const { joined } = this
    this.joined = undefined
    if (joined !== undefined) this.sync(joined)
    else if (this.part === undefined) this.join()
    else if (this.world.random.chance(0.4)) this.commit()
    else this.heard(this.world.coordinator.heartbeat("g", this.identity()))
  }

  /** Its process ends; what comes back has the same name, where it is static. */
  restart(): void {
    this.memberId = ""
    this.part = undefined
    this.joined = undefined
    this.isWaiting = false
    this.isAlive = true
  }

  private identity() {
    return { memberId: this.memberId, instanceId: this.instanceId, generation: this.generation }
  }

  private ask<Result>(then: (result: Result) => void): (result: Result) => void {
    this.isWaiting = true
    const { life, memberId } = this
    return (result) => {
      if (life !== this.world.life || memberId !== this.memberId || !this.isWaiting) return
      this.isWaiting = false
      then(result)
    }
  }

  private join(): void {
    const { world } = this
    world.coordinator.join(
      "g",
      {
        ...this.identity(),
        clientId: this.name,
        clientHost: "",
        sessionTimeoutMs: 10_000,
        rebalanceTimeoutMs: 20_000,
        protocolType: "consumer",
        protocols: [{ name: "range", metadata: Buffer.from(this.name) }],
        newMemberId: `${this.name}-${world.random.next()}`,
        takesMemberId: true,
        canSkipAssignment: true
      },
      this.ask((result: JoinResult) => {
        if (result.error === "memberIdRequired") this.memberId = result.memberId
        else if (result.error !== undefined) this.heard(result.error)
        else this.joined = result
      })
    )
  }

  private sync(joined: JoinResult): void {
    this.memberId = joined.memberId
    this.generation = joined.generation
    const ids = joined.skipAssignment ? [] : joined.members.map(({ memberId }) => memberId)
    const assignments = new Map(
      ids.map((id, at) => [id, Buffer.from(Array.from({ length: partitions }, (_, n) => n).filter((n) => n % ids.length === at))])
    )
    this.world.coordinator.sync(
      "g",
      { ...this.identity(), protocolType: "consumer", protocolName: "range", assignments },
      this.ask((result) => {
        if (result.error !== undefined) return this.heard(result.error)
        this.part = [...result.assignment]
        for (const partition of this.part) this.own(partition)
      })
    )
  }

  private own(partition: number): void {
    const key = `${this.world.life}/${this.generation}/${partition}`
    const owner = this.world.owners.get(key)
    // Who comes back under a static member's name has what that one had.
    const self = this.instanceId ?? this.name
    expect(owner === undefined || owner === self, `${self} and ${owner} have ${key}`).toBe(true)
    this.world.owners.set(key, self)
  }

  private commit(): void {
    const { world } = this
    const partition = this.part?.[0]
    if (partition === undefined) return
    const offset = ++world.tried
    const committed = { offset, leaderEpoch: -1, metadata: "", committedMs: 0 }
    const done = this.ask((error: unknown) => {
      if (error === undefined) world.acknowledged.set(partition, offset)
    })
    const problem = world.coordinator.commit("g", this.identity(), [{ topic: "t", partition, committed }], done)
    if (problem !== undefined) {
      this.isWaiting = false
      this.heard(problem)
    }
  }

  private heard(error: GroupError | undefined): void {
    if (error === undefined) return
    this.part = undefined
    if (error === "unknownMemberId" || error === "fencedInstanceId") this.memberId = ""
  }
}

const run = async (seed: number): Promise<void> => {
  const time = new ManualTime()
  const shard = new ManualShard()
  const open = (on: ManualShard) => Effect.runPromise(GroupCoordinator.open(on, time, limits))
  const random = new SeededRandom(seed)
  const world: World = {
    random,
    time,
    shard,
    coordinator: await open(shard),
    owners: new Map(),
    acknowledged: new Map(),
    tried: 0,
    life: 0
  }
  const consumers = Array.from({ length: 5 }, (_, at) => new Consumer(`c${at}`, at < 2 ? `static${at}` : undefined, world))
  /** Somebody started the first one twice. */
  const twin = new Consumer("twin", "static0", world)
  let stalledUntil = 0
  const settle = (step: number) => {
    if (random.chance(0.05)) stalledUntil = step + 30
    if (step < stalledUntil) return time.endTick()
    time.endTick()
    world.shard.commit(random.int(0, 3))
  }
  for (let step = 0; step < 400; step++) {
    const consumer = random.chance(0.05) ? twin : random.pick(consumers)
    if (random.chance(0.03)) consumer.isAlive = false
    if (!consumer.isAlive && random.chance(0.3)) consumer.restart()
    consumer.step()
    if (random.chance(0.6)) settle(step)
    if (random.chance(0.4)) time.advance(random.int(1, 3000))
    if (random.chance(0.02)) world.shard.fail()
    if (random.chance(0.01)) {
      world.life++
      world.shard = world.shard.afterCrash(random.int(0, 2))
      world.coordinator = await open(world.shard)
      const offsets = world.coordinator.group("g")?.offsets
      for (const [partition, offset] of world.acknowledged) {
        expect(offsets?.get("t", partition)?.offset, `seed ${seed}, partition ${partition}`).toBeGreaterThanOrEqual(offset)
      }
    }
  }
  for (const consumer of consumers) if (!consumer.isAlive) consumer.restart()
  const agree = () => {
    const generations = new Set(consumers.map(({ generation }) => generation))
    return generations.size === 1 && consumers.flatMap(({ part }) => part ?? []).length === partitions
  }
  for (let round = 0; round < 300 && !agree(); round++) {
    for (const consumer of consumers) consumer.step()
    time.endTick()
    world.shard.commit()
    time.advance(500)
  }
  expect(agree(), `seed ${seed}: ${JSON.stringify(consumers.map(({ generation, part }) => [generation, part]))}`).toBe(true)
}

describe("consumers of a group", () => {
  it("share its partitions, whatever fails", async () => {
    for (let seed = 0; seed < 40; seed++) await run(seed)
  })
})
