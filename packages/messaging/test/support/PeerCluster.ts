/**
 * Several nodes in one process, each with a tenant's space, that reach each other by links in memory. What the metadata say is said by the
 * test.
 */
import { recordLevel } from "@effectmq/metadata/core/cluster/compatibility"
import { apply } from "@effectmq/metadata/core/image/apply"
import { emptyImage, type Image } from "@effectmq/metadata/core/image/Image"
import { type Delta, deltaOf } from "@effectmq/metadata/core/image/Delta"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import { Message, type QoS } from "@effectmq/messaging/messages/Message"
import * as Messaging from "@effectmq/messaging/Messaging"
import { findRetained } from "@effectmq/messaging/space/findRetained"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import { systemTime, type Time } from "@effectmq/runtime/clock/Time"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { MemoryNodes } from "@effectmq/network/nodes/MemoryNodeTransport"
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import { version } from "@effectmq/schemas/Version"
import { Disk } from "@effectmq/storage/disk/Disk"
import * as FileEngine from "@effectmq/storage/FileEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import type { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { World } from "./World.js"
import { TestSubscriber } from "./World.js"

/** Waits until the check holds. */
export const eventually = async (check: () => void): Promise<void> => {
  const untilMs = performance.now() + 15_000
  for (;;) {
    try {
      return check()
    } catch (error) {
      if (performance.now() > untilMs) throw error
      await new Promise((resolve) => setTimeout(resolve, 2))
    }
  }
}

class OneNode {
  scope: Scope.Closeable | undefined
  space: TenantSpace | undefined
  messaging: Messaging.MessagingService | undefined
  readonly acknowledged: Array<number> = []
  readonly failed: Array<number> = []
  constructor(readonly engines: Context.Context<ShardEngines.ShardEngines>) {}
}

export class PeerCluster {
  readonly links = new MemoryNodes()
  /** A node with a disk keeps its log there, with the durability `os`. The others keep it in memory. */
  readonly disksByNode = new Map<number, SimulatedDisk>()
  /** The engine's limit on the nodes without a disk that start from now on. */
  batchBytesMax: number | undefined
  /** The time of the nodes that start from now on. */
  time: Time = systemTime
  /** Further options of the nodes that start from now on. */
  options: Partial<Messaging.MessagingOptions> = {}
  private readonly nodes = new Map<number, OneNode>()
  private readonly listeners = new Set<Parameters<MetadataService["onChange"]>[0]>()
  private readonly staleNodes = new Set<number>()
  private readonly scope = Effect.runSync(Scope.make())
  private image: Image = emptyImage
  private sequence = 0

  static async start(...nodeIds: ReadonlyArray<number>): Promise<PeerCluster> {
    const cluster = new PeerCluster()
    for (const nodeId of nodeIds) cluster.say(nodeId, undefined)
    await Promise.all(nodeIds.map((nodeId) => cluster.start(nodeId)))
    return cluster
  }

  /** What the metadata say of a node. `events`: those that it learns in the same step. */
  say(nodeId: number, fencedAtMs: number | undefined, events: Delta["events"] = []): void {
    const state: NodeState = {
      nodeId,
      name: `n${nodeId}`,
      version,
      addresses: [],
      roles: ["broker"],
      rpcAddress: `node-${nodeId}:1`,
      registeredAtMs: 0,
      fencedAtMs
    }
    const before = this.image
    this.image = { ...before, version: before.version + 1, nodesById: before.nodesById.set(String(nodeId), state) }
    for (const listener of this.listeners) listener({ ...deltaOf(before, this.image), events })
  }

  /** The operator removes the node from the cluster. */
  unregister(nodeId: number): void {
    const before = this.image
    this.image = { ...before, version: before.version + 1, nodesById: before.nodesById.delete(String(nodeId)) }
    for (const listener of this.listeners) listener(deltaOf(before, this.image))
  }

  /** Records the cluster's compatibility level. */
  setLevel(level: number): void {
    const before = this.image
    this.image = apply(before, recordLevel(level, before.version + 1), before.version + 1)
    for (const listener of this.listeners) listener(deltaOf(before, this.image))
  }

  /** Whether it hears of no leader. */
  setStale(nodeId: number, isStale: boolean): void {
    if (isStale) this.staleNodes.add(nodeId)
    else this.staleNodes.delete(nodeId)
  }

  /** `restore` puts back the sessions of before. */
  async start(nodeId: number, restore: () => void | Promise<void> = () => {}): Promise<void> {
    let node = this.nodes.get(nodeId)
    const disk = this.disksByNode.get(nodeId)
    if (node === undefined) {
      const file = FileEngine.layerDisk({ directory: "/data", walFileBytes: 64 * 1024 })
      const others = disk === undefined ? [] : [Layer.provide(file, Layer.succeed(Disk, disk))]
      const engines = ShardEngines.layer({ others, memory: { batchBytesMax: this.batchBytesMax } }).pipe(
        Layer.provide(PrometheusMeters.layer())
      )
      node = new OneNode(await Effect.runPromise(Layer.buildWithScope(engines, this.scope)))
      this.nodes.set(nodeId, node)
    }
    const metadata: MetadataService = {
      image: () => this.image,
      sync: Effect.sync(() => this.image),
      isStale: () => this.staleNodes.has(nodeId),
      staleMs: () => 0,
      mayBeFenced: () => false,
      isRemoved: () => false,
      fault: () => undefined,
      changes: Stream.empty,
      onChange: (listener) => {
        this.listeners.add(listener)
        return () => this.listeners.delete(listener)
      }
    }
    node.scope = Effect.runSync(Scope.make())
    const storage = disk === undefined ? ({ engine: "memory" } as const) : ({ engine: "file", durability: "os" } as const)
    const layer = Messaging.layer({ ...storage, maintainIntervalMs: 20, ...this.options }, this.time).pipe(
      Layer.provide(this.links.layer(nodeId)),
      Layer.provide(Layer.succeedContext(node.engines)),
      Layer.provide(Layer.merge(Layer.succeed(Metadata, metadata), PrometheusMeters.layer()))
    )
    const messaging = Context.get(await Effect.runPromise(Layer.buildWithScope(layer, node.scope)), Messaging.Messaging)
    node.messaging = messaging
    node.space = await Effect.runPromise(messaging.space("default"))
    await restore()
    node.space.restored(new Set(), () => true)
    if (messaging.join !== undefined) await Effect.runPromise(messaging.join)
  }

  async stop(nodeId: number): Promise<void> {
    const { scope } = this.nodes.get(nodeId) as OneNode
    if (scope !== undefined) await Effect.runPromise(Scope.close(scope, Exit.void))
    this.node(nodeId).scope = undefined
  }

  /** From now on the node's space is that of another tenant. */
  async open(nodeId: number, tenant: string): Promise<void> {
    const node = this.node(nodeId)
    node.space = await Effect.runPromise((node.messaging as Messaging.MessagingService).space(tenant))
    node.space.restored(new Set(), () => true)
  }

  /** Stops it and loses its data. */
  async wipe(nodeId: number): Promise<void> {
    await this.stop(nodeId)
    this.nodes.delete(nodeId)
  }

  /** Stops a node that has a disk, and loses its unsynced writes. */
  async losePower(nodeId: number): Promise<void> {
    const disk = this.disksByNode.get(nodeId) as SimulatedDisk
    disk.crash()
    await this.wipe(nodeId)
    this.disksByNode.set(nodeId, disk.restarted("lost"))
  }

  async remove(): Promise<void> {
    for (const nodeId of this.nodes.keys()) await this.stop(nodeId)
    await Effect.runPromise(Scope.close(this.scope, Exit.void))
  }

  node(nodeId: number): OneNode {
    return this.nodes.get(nodeId) as OneNode
  }

  space(nodeId: number): TenantSpace {
    return this.node(nodeId).space as TenantSpace
  }

  /** Once the others know of the subscriptions on a node. */
  routed(nodeId: number): Promise<void> {
    return new Promise((resolve) => this.space(nodeId).whenRouted(resolve))
  }

  /** The payloads of the retained messages that a subscriber on the node would get, in alphabetical order. */
  retained(nodeId: number, filter: string): Promise<ReadonlyArray<string>> {
    return new Promise((resolve) =>
      findRetained(this.space(nodeId), filter, Infinity, (found) => resolve(found.map(({ payload }) => String(payload)).sort()))
    )
  }

  /** Publishes, and waits for the acknowledgement. */
  async send(...message: Parameters<PeerCluster["publish"]>): Promise<void> {
    const token = this.publish(...message)
    await eventually(() => {
      if (!this.node(message[0]).acknowledged.includes(token)) throw new Error(`${message[2]} is not acknowledged`)
    })
  }

  subscriber(nodeId: number, clientId: string, durable = false): TestSubscriber {
    return new TestSubscriber({ space: this.space(nodeId) } as World, clientId, durable)
  }

  /** Publishes on a node; the token that its acknowledgement will have. */
  publish(
    nodeId: number,
    topic: string,
    text: string,
    {
      qos = 1,
      retain = false,
      origin,
      atMs = Date.now()
    }: { readonly qos?: QoS; readonly retain?: boolean; readonly origin?: string; readonly atMs?: number } = {}
  ): number {
    const bytes = Buffer.from(text)
    const token = ++this.sequence
    const message = new Message(topic, bytes, 0, bytes.length, qos, retain, undefined, atMs, 0, "publisher", origin)
    const { acknowledged, failed } = this.node(nodeId)
    this.space(nodeId).publish(
      message,
      { acknowledged: (one, error) => void (error === undefined ? acknowledged : failed).push(one) },
      token
    )
    return token
  }
}
