/**
 * One shard group with a tier on four nodes, three of which store it at first, and a model of its topics.
 */
import { changed, groupOf, implicitGroup, nextEpoch } from "@effectmq/metadata/core/placement/Groups"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { StorageError } from "@effectmq/storage/StorageError"
import { append, idOf, plainOptions, readAll, run } from "@effectmq/testing/engines/EngineHarness"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { SimulatedNetwork } from "@effectmq/testing/network/SimulatedNetwork"
import { SimulatedNodes } from "@effectmq/testing/network/SimulatedNodeTransport"
import { expect } from "vitest"
import { ObjectWorld, type StoreRequest, type Treatment } from "../../../packages/storage/test/ObjectWorld.js"
import { LaggingMetadata } from "../journal/LaggingMetadata.js"
import { passMs, TierNode, type TierSettings } from "./TierNode.js"

interface Topic {
  options: ShardOptions
  startOffset: number
  readonly valuesByOffset: Map<number, string>
}

const valuePattern = /<[a-z]+:\d+>/g

export class TierCluster {
  readonly objects: ObjectWorld
  readonly random: SeededRandom
  readonly network: SimulatedNetwork
  readonly metadata: LaggingMetadata
  readonly nodes: ReadonlyArray<TierNode>
  readonly requests: Array<StoreRequest> = []
  treat: (request: StoreRequest) => Treatment = () => undefined
  private readonly topics = new Map<string, Topic>()
  private valueCount = 0

  private constructor(seed: number, settings: TierSettings) {
    const objects = (this.objects = new ObjectWorld(seed))
    this.random = new SeededRandom(seed, 9)
    this.network = new SimulatedNetwork(objects.world)
    this.metadata = new LaggingMetadata(objects.world, this.random)
    const parts = {
      objects,
      links: new SimulatedNodes(objects.world, this.network),
      metadata: this.metadata,
      random: this.random
    }
    this.nodes = [1, 2, 3, 4].map((nodeId) => new TierNode(nodeId, settings, parts))
    objects.treat = (request) => {
      this.requests.push(request)
      return this.treat(request)
    }
  }

  /** A failure gets the end of the trace added to its message. */
  static simulate<A>(settings: TierSettings, driver: (cluster: TierCluster) => Promise<A>, seed = 1): Promise<A> {
    const cluster = new TierCluster(seed, settings)
    const { world } = cluster.objects
    return world
      .run(() => cluster.start().then(() => driver(cluster)))
      .catch((error: Error) => {
        error.message += `\n${world.trace
          .filter((line) => !line.includes("GroupPut"))
          .slice(-15)
          .join("\n")}`
        throw error
      })
  }

  get group(): ShardGroup {
    return groupOf(this.metadata.image, 1) as ShardGroup
  }

  get primary(): TierNode {
    return this.node(this.group.primary)
  }

  node(nodeId: number): TierNode {
    return this.nodes[nodeId - 1] as TierNode
  }

  sleep(ms: number): Promise<void> {
    return this.objects.world.sleep(ms)
  }

  /** Long enough for the last records to be uploaded, and for the replicas to trim behind them. */
  settle(): Promise<void> {
    return this.sleep(1000 + 5 * passMs)
  }

  async until(what: string, holds: () => boolean): Promise<void> {
    for (const untilMs = this.objects.world.nowMs + 60_000; !holds(); await this.sleep(20))
      if (this.objects.world.nowMs > untilMs) throw new Error(`not in time: ${what}: ${JSON.stringify(this.group)}`)
  }

  change(changes: Partial<ShardGroup>): void {
    this.metadata.decide({ _tag: "ChangeGroups", groups: [changed(this.group, changes)], locations: [] })
  }

  /** Gives the group to another replica without asking its primary. */
  failOver(): void {
    const { primary, replicas, target } = this.group
    const next = replicas.find((nodeId) => nodeId !== primary) ?? primary
    this.change({ ...nextEpoch(this.group, next), target: [next, ...target.filter((nodeId) => nodeId !== next)] })
  }

  /** Moves the group to these replicas. The first becomes its primary. */
  async place(...target: ReadonlyArray<number>): Promise<void> {
    this.change({ target, copies: target.length })
    await this.until(`the group is on ${target}`, () => {
      const { epoch, inSync, primary, replicas } = this.group
      const isThere = replicas.length === target.length && target.every((nodeId) => inSync.includes(nodeId))
      return isThere && primary === target[0] && this.primary.owned?.epoch === epoch
    })
  }

  async restart(nodeId: number, settings: TierSettings = {}): Promise<void> {
    const node = this.node(nodeId)
    node.kill()
    node.settings = { ...node.settings, ...settings }
    await node.start()
  }

  /** Runs a task on the primary. Repeats it after a failure that a change of the primary or of the store can cause. */
  async onPrimary<A>(task: (engine: ShardEngineService) => Promise<A>, attempts = 50): Promise<A> {
    for (let attempt = 1; ; attempt++) {
      await this.until("a primary", () => this.primary.owned?.epoch === this.group.epoch)
      const { epoch } = this.group
      const { host, owned } = this.primary
      let outcome: { readonly value: A } | { readonly error: unknown } | undefined
      host
        .run(() => task(owned?.engine as ShardEngineService))
        .then(
          (value) => (outcome = { value }),
          (error) => (outcome = { error })
        )
      await this.until("an answer", () => outcome !== undefined || this.group.epoch !== epoch)
      if (outcome === undefined) continue
      if ("value" in outcome) return outcome.value
      if (attempt >= attempts || (host.process.alive && !(outcome.error instanceof StorageError))) throw outcome.error
      await this.sleep(100)
    }
  }

  onShard<A>(name: string, task: (shard: Shard) => Promise<A>, attempts?: number): Promise<A> {
    const { options } = this.topic(name)
    return this.onPrimary(async (engine) => task(await run(engine.open(idOf(name), options))), attempts)
  }

  configure(name: string, options: Partial<ShardOptions>): Promise<void> {
    this.topic(name).options = { ...this.topic(name).options, ...options }
    return this.onShard(name, async () => {})
  }

  /** Six records fill an object. */
  async write(name: string, count: number): Promise<void> {
    const { valuesByOffset } = this.topic(name)
    for (let left = count; left > 0; left -= 6) {
      const written = await this.onShard(name, (shard) => {
        const values = Array.from({ length: Math.min(left, 6) }, () => `<${name}:${++this.valueCount}>`)
        const record = (value: string) => ({
          key: value.slice(1, -1),
          value: value.padEnd(200),
          timestampMs: Math.floor(Date.now())
        })
        return Promise.all(values.map(async (value) => [await append(shard, [record(value)]), value] as const))
      })
      for (const [offset, value] of written) valuesByOffset.set(offset, value)
      await this.sleep(passMs)
    }
  }

  async trim(name: string, offset: number): Promise<void> {
    await this.onShard(name, (shard) => run(shard.trim(offset)))
    this.expectStart(name, offset)
  }

  expectStart(name: string, offset: number): void {
    this.topic(name).startOffset = Math.max(offset, this.topic(name).startOffset)
  }

  async remove(name: string): Promise<void> {
    await this.onPrimary((engine) => run(engine.remove(idOf(name))))
    this.topics.delete(name)
  }

  /** The primary has every acknowledged record at its offset, and none that was trimmed or removed. Returns the values of all topics. */
  async expectRecords(): Promise<ReadonlyArray<string>> {
    const all: Array<string> = []
    for (const [name, { startOffset, valuesByOffset }] of this.topics) {
      const records = await this.onShard(name, (shard) => readAll(shard))
      const found = new Map(records.map(({ offset, value }) => [offset, value?.trim() ?? ""]))
      const label = `${name} on node ${this.primary.nodeId}`
      const expected = [...valuesByOffset].filter(([offset]) => offset >= startOffset)
      expect(
        expected.map(([offset]) => [offset, found.get(offset)]),
        label
      ).toEqual(expected)
      expect(
        records.map(({ offset }) => offset),
        label
      ).toEqual(records.map((_, index) => startOffset + index))
      all.push(...found.values())
    }
    return all
  }

  /** Lets each replica serve the records. */
  async expectRecordsOnAll(): Promise<void> {
    const { target } = this.group
    for (const nodeId of [...target].reverse()) {
      await this.place(nodeId, ...target.filter((other) => other !== nodeId))
      await this.expectRecords()
    }
  }

  /** The values in the objects of a folder, with one entry for each copy. */
  valuesIn(folder: string): ReadonlyArray<string> {
    return [...this.objects.objects()].flatMap(([key, content]) =>
      key.startsWith(folder) ? (content.match(valuePattern) ?? []) : []
    )
  }

  /** The store has each record once, no object without a live record, and no key was written twice. Only for unencrypted objects. */
  async expectOneCopy(): Promise<void> {
    const live = new Set(await this.expectRecords())
    const unused = [...this.objects.objects()].filter(
      ([key, content]) => !key.startsWith("shared/marks/") && !content.match(valuePattern)?.some((value) => live.has(value))
    )
    expect([unused.map(([key]) => key), this.objects.keys(/^node-/)]).toEqual([[], []])
    expect(
      this.valuesIn("")
        .filter((value) => live.has(value))
        .sort()
    ).toEqual([...live].sort())
    const written = this.requests.filter(({ verb }) => verb === "putLarge").map(({ key }) => key)
    expect(new Set(written).size).toBe(written.length)
  }

  /** Lets the time pass after which an abandoned upload is deleted for the last time. */
  async skipDay(): Promise<void> {
    for (const { host } of this.nodes) host.process.jumpClock(25 * 3_600_000)
    await this.settle()
  }

  private topic(name: string): Topic {
    const topic = this.topics.get(name) ?? { options: { ...plainOptions, tier: {} }, startOffset: 0, valuesByOffset: new Map() }
    this.topics.set(name, topic)
    return topic
  }

  private async start(): Promise<void> {
    const { metadata, nodes } = this
    metadata.decide({ _tag: "CreateCluster", clusterId: "simulated" })
    metadata.decide({ _tag: "CreateTenant", tenant: "default", quota: {} })
    for (const { nodeId } of nodes) {
      const rpcAddress = `node-${nodeId}:1`
      metadata.decide({ _tag: "RegisterNode", nodeId, name: "n", version: "1", addresses: [], roles: ["broker"], rpcAddress })
    }
    metadata.decide({
      _tag: "ChangeGroups",
      groups: [changed(implicitGroup(1), { copies: 3, target: [1, 2, 3] })],
      locations: []
    })
    await Promise.all(nodes.map((node) => node.start()))
    await this.place(1, 2, 3)
  }
}
