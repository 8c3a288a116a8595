/**
 * Where the queues of a node keep their messages: one shard for each queue and priority in use, made when the first message needs it, and
 * one compacted shard for what is settled.
 *
 * A queue's shards are called `__amqp.<hash of its name>.<when it was made>`, the partition being the priority: a queue that is made again
 * under its old name begins with new ones. Those of queues that do not outlive the process begin with `__amqp-passing.`, and go at the start.
 * In a group that can move, they go only if their queue is not opened again within a minute.
 * If the queue has an id, the name ends in `_<hash of the id>`, and a queue with another id does not get these shards.
 */
import { thresholds } from "@effectmq/runtime/Thresholds"
import { SourceTable } from "@effectmq/eventsource/deduplication/SourceTable"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { Live } from "@effectmq/schemas/config/Live"
import { shardIdToString } from "@effectmq/schemas/ShardId"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { Cleanup, Durability, ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { QueueDeclaration } from "../Queue.js"
import type { QueueStorage } from "../QueueStorage.js"
import { SettledJournal } from "./SettledJournal.js"
import { ShardLane, type ShardLanePorts } from "./ShardLane.js"
import type { Turns } from "../scheduling/Turns.js"
import type { WritePressure } from "../scheduling/WritePressure.js"
import { noEngine } from "@effectmq/storage/ShardEngines"
import {
  type FoundShard,
  FoundShards,
  hashOf,
  idSuffixOf,
  keptPrefix,
  mayBelongTo,
  passingPrefix,
  queueOf,
  type WasDeleted
} from "./FoundShards.js"
import { copyMessages, takeStock } from "./LaneRecovery.js"
import { QueueShards, type QueueShardsPorts, unsettledCount } from "./QueueShards.js"

const journalTenant = "default"
const journalTopic = "__amqp-settled"
const barrierTopic = "__amqp-barrier"

export interface StoredQueuesOptions {
  /** Of queues that name none, and of what is settled. */
  readonly engine: ShardEngineService
  /** The engines that a queue can name. */
  readonly engines?: ReadonlyArray<ShardEngineService> | undefined
  readonly turns: Turns
  /** Of classic queues; quorum queues are always synced. */
  readonly durability: Live<Durability>
  readonly run: (effect: Effect.Effect<void>) => void
  readonly pressure: WritePressure
  /** Set for a shard group that can move. Transient queues and messages that an earlier owner has stored are then kept. */
  readonly keepsTransient?: boolean | undefined
  /** The shards of such queues are removed at the start. */
  readonly wasDeleted?: WasDeleted | undefined
}

/** Options that follow a setting: a shard looks at its durability with each append. */
const optionsOf = (durability: () => Durability, cleanup: Cleanup): ShardOptions => ({
  get durability() {
    return durability()
  },
  cleanup
})

const quorumOptions: ShardOptions = { durability: "fsync", cleanup: "delete" }
const passingOptions: ShardOptions = { durability: "os", cleanup: "delete" }

const fewReadsMax = 250
const unopenedTransientMsMax = 60_000

export class StoredQueues {
  private readonly found: FoundShards
  private readonly pressureByEngine = new Map<string, WritePressure>()
  private readonly lanePortsByEngine = new Map<string, ShardLanePorts>()
  /** The lanes of transient queues that had source ids at the start, and have not been opened since. */
  private readonly unopenedSources = new Set<string>()
  private made = 0
  private readCount = 0
  private readonly endRead = Effect.sync(() => this.readCount--)
  private readonly ports: QueueShardsPorts

  private constructor(
    private readonly options: StoredQueuesOptions,
    private readonly journal: SettledJournal,
    /** By which the queues and streams recognise repeats. */
    readonly sources: SourceTable
  ) {
    const { durability, engine, pressure, run, turns } = options
    const classicOptions = optionsOf(() => durability.current, "delete")
    this.found = new FoundShards(engine, journal, run)
    this.pressureByEngine.set(engine.name, pressure)
    this.ports = {
      found: this.found,
      journal,
      sources,
      run,
      newLane: ({ engine, id }, keepsAll) =>
        new ShardLane(shardIdToString(id), this.lanePortsOf(engine.name), keepsAll || options.keepsTransient === true),
      newTopic: ({ durable, name }, queueId) => {
        const generation = `${turns.time.nowMs().toString(36)}-${(this.made++).toString(36)}${idSuffixOf(queueId)}`
        // Joining makes one flat string, where a template would keep its parts.
        return [durable ? keptPrefix : passingPrefix, hashOf(name), ".", generation].join("")
      },
      optionsOf: ({ durable, kind }) => (kind === "quorum" ? quorumOptions : durable ? classicOptions : passingOptions)
    }
  }

  static open(options: StoredQueuesOptions): Effect.Effect<StoredQueues, StorageError> {
    const { durability, engine, run, turns } = options
    return Effect.gen(function* () {
      const open = (topic: string, shardOptions: ShardOptions) =>
        engine.open({ tenant: journalTenant, topic, partition: 0 }, shardOptions)
      const shard = yield* open(
        journalTopic,
        optionsOf(() => (durability.current === "fsync" ? "interval" : durability.current), "compact")
      )
      const barrier = yield* open(barrierTopic, { durability: "fsync", cleanup: "compact" })
      const journal = yield* Effect.orDie(SettledJournal.open(shard, barrier, turns.time as Time, run))
      const sources = yield* SourceTable.open({ engine, of: "queues", time: turns.time, run })
      const stored = new StoredQueues(options, journal, sources)
      yield* stored.found.find(options.engines ?? [], options.keepsTransient, options.wasDeleted)
      for (const { name } of sources.destinations()) if (name.includes(`/${passingPrefix}`)) stored.unopenedSources.add(name)
      if (options.keepsTransient === true) turns.time.after(unopenedTransientMsMax, () => stored.removeUnopenedTransient())
      else stored.removeUnopenedTransient()
      return stored
    })
  }

  private removeUnopenedTransient(): void {
    for (const name of this.unopenedSources) this.sources.remove(name)
    this.unopenedSources.clear()
    const shards = this.found.takeAllTransient()
    if (shards.length > 0) this.options.run(Effect.ignoreCause(this.found.remove(shards), { log: "Debug" }))
  }

  /** Without it the next start counts as one after a crash. */
  get close(): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      yield* visitInSteps("queues.stored-queues", this.sources.destinations(), (destination) => destination.writeMarks())
      this.sources.flush()
      yield* this.journal.close
    })
  }

  /** As `Queue.whenSettled`, for all queues. */
  whenSettled(callback: (isDurable: boolean) => void): void {
    this.journal.whenDurable(callback)
  }

  pressureOf(engine: string): WritePressure {
    const pressure = this.pressureByEngine.get(engine) ?? this.options.pressure.branch()
    this.pressureByEngine.set(engine, pressure)
    return pressure
  }

  /**
   * A new queue is about to be declared, so what is stored under its name is that of a deleted one. It is set aside and not removed: a queue
   * that is missing from restored metadata looks the same.
   */
  setAside(tenant: string, name: string): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const shards = yield* this.found.of(tenant, name, undefined)
      if (shards.length === 0) return
      yield* this.found.setLeftover(shards, true)
      const warning = Effect.logWarning("messages of an earlier queue of this name are set aside until the queue is deleted")
      yield* Effect.annotateLogs(warning, { tenant, queue: name })
    })
  }

  /** Forgets the messages of a queue that is deleted before it could be opened. */
  discard(tenant: string, name: string): Effect.Effect<void, StorageError> {
    return Effect.suspend(() => this.found.remove(this.found.take(tenant, name)))
  }

  /** As `discard`, unless a queue of the name has begun to open: it may use these shards, and they go with it. */
  discardUnclaimed(tenant: string, name: string): Effect.Effect<void, StorageError> {
    const { found } = this
    return Effect.suspend(() => found.remove(found.isClaimed(tenant, name) ? [] : found.take(tenant, name)))
  }

  /** Whether opening all queues that have shards would take long. */
  get hasManyUnopened(): boolean {
    return this.found.count > thresholds.unopenedQueues
  }

  /** Whether so many queues wait for stored messages that another read would wait long. */
  get hasManyReads(): boolean {
    return this.readCount > fewReadsMax
  }

  /** The storage of a durable queue that has stored nothing. Returns undefined if only `storageOf` can tell. */
  emptyStorageOf(tenant: string, declaration: QueueDeclaration, queueId?: string): QueueStorage | undefined {
    const engine = this.engineOf(declaration)
    if (engine === undefined || !this.journal.hasBegun || this.found.mayHave(tenant, declaration.name)) return undefined
    return new QueueShards(this.ports, engine, tenant, declaration, queueId, undefined)
  }

  /** The storage of a queue, with what it held when the process ended. After a failure it can be tried again. */
  storageOf(tenant: string, declaration: QueueDeclaration, queueId?: string): Effect.Effect<QueueStorage, StorageError> {
    return Effect.gen(() => this.recover(tenant, declaration, queueId))
  }

  /** It is a method because V8 creates a prototype and hidden classes for each new generator function, which is slow for very many queues. */
  private *recover(tenant: string, declaration: QueueDeclaration, queueId: string | undefined) {
    const { durable, name, settings } = declaration
    const { found, journal } = this
    if (!durable) return yield* this.recoverTransient(tenant, declaration, queueId)
    yield* journal.begin
    const all = yield* found.of(tenant, name, settings.engine, true)
    if (settings.recoversLeftovers === true) yield* found.setLeftover(all, false)
    const isOwn = ({ id }: FoundShard) => settings.recoversLeftovers === true || mayBelongTo(id, queueId)
    const isLeftover = ({ id }: FoundShard) => journal.leftoverQueues.size > 0 && journal.leftoverQueues.has(queueOf(id))
    const own = all.filter((shard) => isOwn(shard) && !isLeftover(shard))
    const first = own.find(({ id }) => mayBelongTo(id, queueId))
    const shards = yield* this.shardsOf(tenant, declaration, first, queueId)
    // A queue has a second set of shards if it was used while the first was out of sight, or recovers those of another id.
    const later = own.filter(({ id }) => id.topic !== first?.id.topic)
    const lanes: Array<readonly [FoundShard, ShardLane]> = []
    for (const shard of own) lanes.push([shard, yield* this.restore(shard, shards)])
    for (const [shard, lane] of lanes) if (!later.includes(shard)) shards.add(shard.id.partition, lane)
    for (const [shard, lane] of lanes) {
      if (!later.includes(shard)) continue
      const { partition } = shard.id
      const target = shards.find(partition) ?? shards.add(partition, yield* this.restore(shards.shardOf(partition), shards))
      yield* copyMessages(lane, target)
    }
    if (later.length > 0) yield* found.remove(found.take(tenant, name, (shard) => later.includes(shard)))
    found.take(tenant, name, (shard) => own.includes(shard))
    for (const lane of shards.lanes) journal.adopt(lane)
    return shards
  }

  private *recoverTransient(tenant: string, declaration: QueueDeclaration, queueId: string | undefined) {
    const all = this.found.takeTransient(queueId)
    const newest = all.at(-1)
    const shards = yield* this.shardsOf(tenant, declaration, newest, queueId)
    if (this.options.keepsTransient === true) yield* this.journal.begin
    for (const shard of all) {
      // An attempt to open the queue has failed, and the next one has begun with new shards.
      if (shard.id.topic !== newest?.id.topic) yield* this.found.remove([shard])
      else {
        this.unopenedSources.delete(shardIdToString(shard.id))
        this.journal.adopt(shards.add(shard.id.partition, yield* this.restore(shard, shards)))
      }
    }
    return shards
  }

  private engineOf({ settings }: QueueDeclaration): ShardEngineService | undefined {
    const { engine: usual, engines = [] } = this.options
    return (settings.engine ?? usual.name) === usual.name ? usual : engines.find(({ name }) => name === settings.engine)
  }

  private shardsOf(
    tenant: string,
    declaration: QueueDeclaration,
    found: FoundShard | undefined,
    queueId: string | undefined
  ): Effect.Effect<QueueShards, StorageError> {
    const engine = found?.engine ?? this.engineOf(declaration)
    if (engine !== undefined)
      return Effect.succeed(new QueueShards(this.ports, engine, tenant, declaration, queueId, found?.id.topic))
    const names = this.options.engines?.map(({ name }) => name) ?? []
    return Effect.fail(noEngine(declaration.settings.engine ?? "", names))
  }

  private lanePortsOf(engineName: string): ShardLanePorts {
    const { run, turns } = this.options
    const ports = this.lanePortsByEngine.get(engineName) ?? {
      pressure: this.pressureOf(engineName),
      followsCrash: this.journal.hasCrashed,
      sources: { table: this.sources, engineName },
      flushLater: (writer) => turns.addWriter(writer),
      changed: (lane) => this.journal.change(lane),
      run: (read) => {
        this.readCount++
        run(Effect.ensuring(read, this.endRead))
      },
      after: (delayMs, task) => void turns.time.after(delayMs, task)
    }
    this.lanePortsByEngine.set(engineName, ports)
    return ports
  }

  private *restore(found: FoundShard, { keepsAll, options }: QueueShards) {
    const shard = yield* found.engine.open(found.id, options)
    const lane = this.ports.newLane(found, keepsAll)
    if (this.sources.find(lane.name) !== undefined) yield* lane.sources()?.recover(shard) ?? Effect.void
    const head = this.journal.hand(lane, shard)
    if (unsettledCount(lane, shard.endOffset()) > 0) lane.unsettledBytes = yield* takeStock(lane, shard, head)
    lane.open(shard)
    return lane
  }
}
