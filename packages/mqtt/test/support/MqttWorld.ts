/**
 * A whole MQTT broker of one tenant over manual shards and time: everything but sockets and the clock.
 */
import { RouteTable } from "@effectmq/messaging/routing/core/RouteTable"
import { Delayed } from "@effectmq/messaging/delayed/Delayed"
import { GroupStore } from "@effectmq/messaging/shared/GroupStore"
import { MessageLog } from "@effectmq/messaging/log/MessageLog"
import { Arrivals } from "@effectmq/messaging/log/Arrivals"
import { AccessEvents } from "@effectmq/messaging/pipeline/AccessEvents"
import { Retained } from "@effectmq/messaging/retained/Retained"
import { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import { Streams } from "@effectmq/messaging/bound/Streams"
import { TenantSpace, type TenantSpaceOptions } from "@effectmq/messaging/space/TenantSpace"
import type { SpacePeers } from "@effectmq/messaging/SpacePeers"
import { LineBudget } from "@effectmq/network/budgets/core/LineBudget"
import type { Permissions, Subject } from "@effectmq/security/Authorizer"
import type { RightsChange } from "@effectmq/security/core/RightsChange"
import type { RightsLoss } from "@effectmq/security/login/Rights"
import type { TenantQuotasService } from "@effectmq/security/TenantQuotas"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { type Budget, noBudget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as mqtt from "mqtt-packet"
import { PacketLimits } from "../../src/codec/PacketLimits.js"
import {
  type ConnectionContext,
  ConnectionCounters,
  type Login,
  type LoginAnswer
} from "../../src/connections/core/ConnectionContext.js"
import { ClientConnection } from "../../src/connections/core/ClientConnection.js"
import { defaultMqttOptions, type MqttOptions } from "../../src/MqttOptions.js"
import { TopicRules } from "../../src/connections/core/TopicRules.js"
import { RightsReview } from "../../src/sessions/RightsReview.js"
import * as SessionStore from "../../src/SessionStore.js"
import { type OpenTenant, TenantTable } from "../../src/shardGroups/TenantTable.js"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { MemoryConnection, type Packet } from "./MemoryConnection.js"

export interface WorldOptions {
  readonly budget?: Budget
  readonly mqtt?: Partial<MqttOptions>
  readonly sources?: number
  readonly feedQueueMax?: number
  readonly offlineMax?: number
  /** By default, the upgrade is finished. */
  readonly isFinalized?: () => boolean
  readonly broadcast?: TenantSpaceOptions["broadcast"]
  readonly permissions?: Permissions
  readonly login?: Partial<Login>
  readonly quotas?: TenantQuotasService
  /** Why a client may not stay. */
  readonly lossOf?: (subject: Subject) => RightsLoss | undefined
}

const allowAll: Permissions = { publish: () => true, subscribe: () => true }

export class MqttWorld {
  readonly time: ManualTime
  readonly context: ConnectionContext & { epoch: number; shuttingDown: boolean; receivedAtMs: number }
  readonly options: MqttOptions
  tenant!: OpenTenant
  /** What was logged about connections. */
  readonly lines: Array<{
    readonly level: string
    readonly message: string
    readonly fields: Readonly<Record<string, unknown>>
  }> = []
  tenants!: TenantTable
  /** Ends the restore of a world that has restarted with `restoreMs`. */
  serve!: () => void
  private review!: RightsReview
  private assigned = 0

  private constructor(
    private readonly shardsByTopic: Map<string, ManualShard>,
    private readonly given: WorldOptions,
    nowMs: number
  ) {
    this.time = new ManualTime(nowMs)
    this.options = { ...defaultMqttOptions, ...given.mqtt }
    this.context = {
      options: this.options,
      rules: new TopicRules(this.options),
      packetLimits: new PacketLimits(
        this.options.userPropertiesMax,
        this.options.unfinishedPacketsBytesMax,
        this.options.filtersPerPacketMax
      ),
      unfinishedLines: new LineBudget(1, 10_000, nowMs),
      counters: new ConnectionCounters(),
      login: {
        login: ({ username }, done) => done(this.admitted(username)),
        exchange: (_method, _credentials, done) => done({ reasonCode: 0x8c, message: "no method" }),
        reauthenticate: (_method, _credentials, done) => done({ reasonCode: 0x8c, message: "no method" }),
        relayed: ({ principal }, _credentials, done) => done(this.admitted(principal.user)),
        proofOf: () => undefined,
        readmit: () => undefined,
        tenantOf: () => this.options.tenant,
        lossOf: (subject) => given.lossOf?.(subject),
        whenExpired: () => undefined,
        ...given.login
      },
      nowMs: () => this.time.nowMs(),
      receivedAtMs: nowMs,
      epoch: 0,
      randomClientId: () => `assigned${++this.assigned}`,
      after: (delayMs, task) => this.time.after(delayMs, task),
      log: (level, message, fields) => void this.lines.push({ level, message, fields }),
      shuttingDown: false
    }
  }

  static async make(options: WorldOptions = {}): Promise<MqttWorld> {
    const world = new MqttWorld(new Map(), options, 1_700_000_000_000)
    await world.open()
    return world
  }

  admitted(user?: string): LoginAnswer {
    return {
      kind: "admitted",
      data: undefined,
      admission: {
        principal: { tenant: "default", user, superuser: false },
        permissions: this.given.permissions ?? allowAll,
        tenant: this.tenant
      }
    }
  }

  /** The process dies: only what was committed, and `extra` more batches of each shard, is left. With `peers` it restarts in a cluster. */
  async crash(extra = 0, peers?: SpacePeers, restoreMs?: number): Promise<MqttWorld> {
    const shards = new Map([...this.shardsByTopic].map(([topic, shard]) => [topic, shard.afterCrash(extra)]))
    const world = new MqttWorld(shards, this.given, this.time.nowMs() + 1000)
    await world.open(peers, restoreMs)
    return world
  }

  shard(topic: string): ManualShard {
    let shard = this.shardsByTopic.get(topic)
    if (shard === undefined) {
      const [name, partition] = topic.split("/") as [string, string]
      shard = new ManualShard({ tenant: "default", topic: name, partition: Number(partition) })
      this.shardsByTopic.set(topic, shard)
    }
    return shard
  }

  get shards(): Iterable<ManualShard> {
    return this.shardsByTopic.values()
  }

  private async open(peers?: SpacePeers, restoreMs?: number): Promise<void> {
    const { time } = this
    const sources = this.given.sources ?? 2
    const logShards = Array.from({ length: sources }, (_, index) => this.shard(`__mqtt/${index}`))
    const slow = logShards.map((shard) => shard.slowReads)
    for (const shard of logShards) shard.slowReads = false
    const engine: ShardEngineService = {
      name: "memory",
      open: (id) => Effect.sync(() => this.shard(`${id.topic}/${id.partition}`)),
      list: Effect.sync(() => [...this.shardsByTopic.values()].map(({ id }) => id)),
      remove: () => Effect.void,
      clean: Effect.void,
      fenced: () => undefined
    }
    const engines = ShardEngines.make([engine])
    const routes = new RouteTable(sources)
    const run = (effect: Effect.Effect<void>) => void Effect.runFork(effect)
    const { budget = noBudget } = this.given
    const log = new MessageLog(logShards, time, run, (publish) => space.committed(publish), undefined, undefined, budget)
    const space: TenantSpace = new TenantSpace(
      {
        tenant: "default",
        refusesState: (isMovable) => budget.refusesState("default", isMovable),
        isFinalized: this.given.isFinalized ?? (() => true),
        routes,
        log,
        retained: await Effect.runPromise(
          Retained.open(this.shard("__retained/0"), time, { messagesMax: 1000, bytesMax: 100_000_000, payloadBytesMax: 100_000 })
        ),
        delayed: await Effect.runPromise(Delayed.open(this.shard("__delayed/0"), time, { countMax: 100, bytesMax: 1_000_000 })),
        streams: new Streams("default", engines, routes, time, {
          positions: await Effect.runPromise(StreamPositions.open(this.shard("__streams/0"), time)),
          run
        }),
        groupStore: await this.whileWriting(GroupStore.open(this.shard("__groups/0"), time, log.ends())),
        time,
        random: () => 0.5,
        peersOf: peers && (() => peers)
      },
      {
        sharedStrategy: "round-robin",
        feedQueueMax: this.given.feedQueueMax ?? 100,
        feedQueueBytesMax: 1_000_000,
        offlineMax: this.given.offlineMax ?? 100_000,
        broadcast: this.given.broadcast
      }
    )
    const store = await Effect.runPromise(
      Effect.provide(
        SessionStore.SessionStore,
        SessionStore.layer({ engine: "memory", shards: 2 }, time).pipe(
          Layer.provide(Layer.succeed(ShardEngines.ShardEngines, engines))
        )
      )
    )
    const messaging = {
      space: () => Effect.succeed(space),
      borrow: () => Effect.succeed(space),
      spaces: () => [space],
      arrivals: new Arrivals(time),
      accessEvents: new AccessEvents(),
      recordRules: () => space.recordRules
    }
    this.tenants = await Effect.runPromise(
      TenantTable.make(
        messaging,
        store,
        this.options,
        { nowMs: () => time.nowMs(), uptimeMs: () => time.uptimeMs() },
        this.given.quotas,
        { permissions: () => this.given.permissions ?? allowAll }
      )
    )
    this.review = new RightsReview({
      rights: { lossOf: (subject) => this.given.lossOf?.(subject), onChange: () => () => {} },
      tenants: this.tenants,
      afterTick: (task) => time.afterTick(task),
      nowMs: () => time.nowMs(),
      log: (message, fields) => this.context.log("info", message, fields)
    })
    this.serve = this.tenants.beginRestore()
    if (restoreMs !== undefined) time.advance(restoreMs)
    this.tenant = await this.whileWriting(Effect.provideService(this.tenants.open("default"), MemoryBudget, budget))
    if (restoreMs === undefined) this.serve()
    for (const [index, shard] of logShards.entries()) shard.slowReads = slow[index] as boolean
  }

  /** A start waits for its writes if the log has lost records. */
  private async whileWriting<A, E>(step: Effect.Effect<A, E>): Promise<A> {
    const fiber = Effect.runFork(step)
    while (fiber.pollUnsafe() === undefined) {
      await new Promise((resolve) => setImmediate(resolve))
      if (fiber.pollUnsafe() !== undefined) break
      this.time.endTick()
      for (const shard of this.shards) shard.commit()
    }
    return Effect.runPromise(Fiber.join(fiber))
  }

  /** Ends ticks, commits and reads until nothing moves any more. */
  settle(): void {
    for (let round = 0; round < 10_000; round++) {
      this.time.endTick()
      let waiting = 0
      for (const shard of this.shards) {
        waiting += shard.waiting
        shard.commit()
        shard.completeReads()
      }
      if (waiting === 0 && this.time.pending === 0) return
    }
    throw new Error("the world does not come to rest")
  }

  /** Writes lazily kept progress and the checkpoint. */
  save(): void {
    this.tenants.save()
  }

  /** Lets time pass. */
  advance(ms: number): void {
    this.time.advance(ms)
    this.context.epoch++
    this.tenants.advance(this.time.nowMs())
    this.review.advance()
  }

  /** Rights have changed, and have reached everybody. */
  rightsChanged(change: Partial<RightsChange> = {}): void {
    this.review.changed({ tenant: "default", ...change })
    this.advance(250)
    this.settle()
  }

  /** What changed while the broker was down is found. */
  restarted(): void {
    this.review.restarted()
    this.advance(250)
    this.settle()
  }

  client(version: 3 | 4 | 5 = 5): WorldClient {
    const connection = new MemoryConnection(version, this.given.budget)
    const machine = new ClientConnection(connection, this.context)
    connection.handler = machine
    return new WorldClient(this, connection, machine, version)
  }

  /** A client that is connected; its CONNACK is taken. */
  connect(clientId: string, more: Partial<mqtt.IConnectPacket> & { readonly version?: 3 | 4 | 5 } = {}): WorldClient {
    const { version = 5, ...fields } = more
    const client = this.client(version)
    client.send({ cmd: "connect", clientId, clean: true, keepalive: 0, ...fields } as mqtt.IConnectPacket)
    this.settle()
    client.connection.flush()
    client.connack = client.connection.received.shift()
    return client
  }
}

export class WorldClient {
  connack: Packet | undefined

  constructor(
    readonly world: MqttWorld,
    readonly connection: MemoryConnection,
    readonly machine: ClientConnection,
    readonly version: 3 | 4 | 5
  ) {}

  get closed(): boolean {
    return this.connection.closedWith !== undefined
  }

  send(packet: mqtt.Packet): void {
    const named =
      packet.cmd === "connect"
        ? { protocolId: this.version === 3 ? "MQIsdp" : "MQTT", protocolVersion: this.version, ...packet }
        : packet
    this.raw(mqtt.generate(named as mqtt.Packet, { protocolVersion: this.version }))
  }

  raw(bytes: Buffer): void {
    if (!this.closed) this.machine.onData(bytes)
    this.connection.flush()
    if (this.closed) this.connection.cut()
  }

  /** Sends, lets everything come to rest, and gives what came back. */
  ask(packet: mqtt.Packet): Array<Packet> {
    this.send(packet)
    this.world.settle()
    return this.take()
  }

  take(): Array<Packet> {
    return this.connection.take()
  }

  subscribe(
    filter: string,
    options: Partial<mqtt.ISubscription> = {},
    properties?: mqtt.ISubscribePacket["properties"]
  ): Array<Packet> {
    return this.ask({
      cmd: "subscribe",
      messageId: 1000,
      subscriptions: [{ topic: filter, qos: 0, nl: false, rap: false, rh: 0, ...options }],
      ...(properties === undefined ? {} : { properties })
    })
  }

  publish(topic: string, payload: string, more: Partial<mqtt.IPublishPacket> = {}): Array<Packet> {
    return this.ask({ cmd: "publish", topic, payload, qos: 0, retain: false, dup: false, ...more } as mqtt.IPublishPacket)
  }

  cut(): void {
    this.connection.cut()
  }
}
