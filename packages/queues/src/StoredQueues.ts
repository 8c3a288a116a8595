/**
 * Where the queues of a node keep their messages: one shard for each queue and priority in use, made when the first message needs it, and
 * one compacted shard for what is settled.
 *
 * A queue's shards are called `__amqp.<hash of its name>.<when it was made>`, the partition being the priority: a queue that is made again
 * under its old name begins with new ones. Those of queues that do not outlive the process begin with `__amqp-passing.`, and go at the start.
 * If the queue has an id, the name ends in `_<hash of the id>`, and a queue with another id does not get these shards.
 */
import { SourceTable } from "@effectmq/eventsource/SourceTable"
import type { Time } from "./Time.js"
import type { Live } from "@effectmq/schemas/config/Live"
import { type ShardId, shardIdToString } from "@effectmq/schemas/ShardId"
import type { Cleanup, Durability, ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { QueueDeclaration } from "./Queue.js"
import type { QueueStorage } from "./QueueStorage.js"
import { SettledJournal } from "./SettledJournal.js"
import { ShardLane, type ShardLanePorts } from "./ShardLane.js"
import type { Turns } from "./Turns.js"
import type { WritePressure } from "./WritePressure.js"
import { noEngine } from "@effectmq/storage/ShardEngines"
import {
  type FoundShard,
  FoundShards,
  hashOf,
  idSuffixOf,
  keptPrefix,
  mayBelongTo,
  passingPrefix,
  queueOf
} from "./internal/FoundShards.js"
import { copyMessages, takeStock } from "./internal/LaneRecovery.js"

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

/** Where and how one queue keeps its lanes. */
interface Layout extends FoundShard {
  readonly options: ShardOptions
  readonly keepsAll: boolean
  readonly lanesByPriority: Map<number, ShardLane>
  /** Each opening of a shard holds one permit. A removal takes all, and so waits for them. */
  readonly opening: Effect.Semaphore
}

const unsettledCount = ({ settled }: ShardLane, endOffset: number): number => endOffset - settled.lowest - settled.aboveCount

export class StoredQueues {
  private readonly found: FoundShards
  private readonly pressureByEngine = new Map<string, WritePressure>()
  private made = 0
  private readonly classicOptions = optionsOf(() => this.options.durability.current, "delete")
  private readonly ports: ShardLanePorts

  private constructor(
    private readonly options: StoredQueuesOptions,
    private readonly journal: SettledJournal,
    /** By which the queues and streams recognise repeats. */
    readonly sources: SourceTable
  ) {
    const { engine, pressure, run, turns } = options
    this.found = new FoundShards(engine, journal, run)
    this.pressureByEngine.set(engine.name, pressure)
    this.ports = {
      pressure,
      flushLater: (writer) => turns.addWriter(writer),
      changed: (lane) => journal.change(lane),
      run,
      after: (delayMs, task) => void turns.time.after(delayMs, task)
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
      for (const { name } of sources.destinations()) if (name.includes(`/${passingPrefix}`)) sources.remove(name)
      const stored = new StoredQueues(options, journal, sources)
      yield* stored.found.find(options.engines ?? [])
      return stored
    })
  }

  /** Without it the next start counts as one after a crash. */
  get close(): Effect.Effect<void, StorageError> {
    return this.journal.close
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
    return Effect.gen(this, function* () {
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

  /** The storage of a queue, with what it held when the process ended. After a failure it can be tried again. */
  storageOf(tenant: string, declaration: QueueDeclaration, queueId?: string): Effect.Effect<QueueStorage, StorageError> {
    const { durable, name, settings } = declaration
    const { found, journal } = this
    return Effect.gen(this, function* () {
      if (!durable) return this.storage(yield* this.layoutOf(tenant, declaration, undefined), Effect.void)
      yield* journal.begin
      const all = yield* found.of(tenant, name, settings.engine, true)
      if (settings.recoversLeftovers === true) yield* found.setLeftover(all, false)
      const isOwn = ({ id }: FoundShard) => settings.recoversLeftovers === true || mayBelongTo(id, queueId)
      const own = all.filter((shard) => isOwn(shard) && !journal.leftoverQueues.has(queueOf(shard.id)))
      const first = own.find(({ id }) => mayBelongTo(id, queueId))
      const layout = yield* this.layoutOf(tenant, declaration, first, queueId)
      // A queue has a second set of shards if it was used while the first was out of sight, or recovers those of another id.
      const later = own.filter(({ id }) => id.topic !== layout.id.topic)
      const lanes = yield* Effect.forEach(own, (shard) => Effect.map(this.restore(shard, layout), (lane) => ({ shard, lane })))
      for (const { lane, shard } of lanes) {
        if (later.includes(shard)) yield* copyMessages(lane, yield* this.openLane(layout, shard.id.partition))
        else layout.lanesByPriority.set(shard.id.partition, lane)
      }
      yield* found.remove(found.take(tenant, name, (shard) => later.includes(shard)))
      found.take(tenant, name, (shard) => own.includes(shard))
      for (const lane of layout.lanesByPriority.values()) journal.adopt(lane)
      return this.storage(layout, this.discard(tenant, name))
    })
  }

  private layoutOf(
    tenant: string,
    { durable, kind, name, settings }: QueueDeclaration,
    found: FoundShard | undefined,
    queueId?: string
  ): Effect.Effect<Layout, StorageError> {
    const { engine: usual, engines = [], turns } = this.options
    const wanted = settings.engine ?? usual.name
    const engine = found?.engine ?? [usual, ...engines].find((one) => one.name === wanted)
    if (engine === undefined)
      return Effect.fail(
        noEngine(
          wanted,
          engines.map((one) => one.name)
        )
      )
    const generation = `${turns.time.nowMs().toString(36)}-${(this.made++).toString(36)}${idSuffixOf(queueId)}`
    const topic = found?.id.topic ?? `${durable ? keptPrefix : passingPrefix}${hashOf(name)}.${generation}`
    return Effect.succeed({
      engine,
      id: { tenant, topic, partition: 0 },
      options: kind === "quorum" ? quorumOptions : durable ? this.classicOptions : passingOptions,
      keepsAll: kind === "quorum",
      lanesByPriority: new Map(),
      opening: Effect.unsafeMakeSemaphore(Number.MAX_SAFE_INTEGER)
    })
  }

  private newLane({ engine, id }: FoundShard, keepsAll: boolean): ShardLane {
    const sources = { table: this.sources, engineName: engine.name }
    return new ShardLane(shardIdToString(id), { ...this.ports, sources, pressure: this.pressureOf(engine.name) }, keepsAll)
  }

  private restore(found: FoundShard, { keepsAll, options }: Layout): Effect.Effect<ShardLane, StorageError> {
    return Effect.gen(this, function* () {
      const shard = yield* found.engine.open(found.id, options)
      const lane = this.newLane(found, keepsAll)
      if (this.sources.find(lane.name) !== undefined) yield* lane.sources()?.recover(shard) ?? Effect.void
      const head = this.journal.hand(lane, shard)
      if (unsettledCount(lane, shard.endOffset()) > 0) lane.unsettledBytes = yield* takeStock(lane, shard, head)
      lane.open(shard)
      return lane
    })
  }

  private openLane(layout: Layout, partition: number): Effect.Effect<ShardLane, StorageError> {
    const { engine, id, lanesByPriority } = layout
    const known = lanesByPriority.get(partition)
    if (known !== undefined) return Effect.succeed(known)
    return Effect.tap(this.restore({ engine, id: { ...id, partition } }, layout), (lane) => lanesByPriority.set(partition, lane))
  }

  /** Its shard is made when the first message needs it. */
  private emptyLane({ engine, id: first, keepsAll, opening, options }: Layout, partition: number): ShardLane {
    const id: ShardId = { ...first, partition }
    const lane = this.newLane({ engine, id }, keepsAll)
    const open = () => {
      lane.openLater = undefined
      const failed = (error: StorageError) => {
        lane.openLater = open
        lane.refuseAll()
        return Effect.logError("a queue cannot store messages", { queue: queueOf(id), error: error.message })
      }
      const opened = Effect.map(engine.open(id, options), (shard) => lane.open(shard))
      this.options.run(opened.pipe(Effect.catchAll(failed), opening.withPermits(1)))
    }
    lane.openLater = open
    return lane
  }

  private storage(layout: Layout, removeLeftovers: Effect.Effect<void, StorageError>): QueueStorage {
    const { engine, id, lanesByPriority, opening } = layout
    return {
      priorities: [...lanesByPriority.keys()],
      lane: (priority, owner) => {
        const store = lanesByPriority.get(priority) ?? this.emptyLane(layout, priority)
        lanesByPriority.set(priority, store)
        store.owner = owner
        const count = unsettledCount(store, store.endOffset())
        return { store, fromOffset: store.settled.lowest, count, bytes: store.unsettledBytes }
      },
      whenSettled: (callback) => this.journal.whenDurable(callback),
      remove: Effect.suspend(() => {
        const lanes = [...lanesByPriority.values()]
        for (const lane of lanes) lane.discard()
        for (const { name } of lanes) this.sources.remove(name)
        if (!lanes.some((lane) => lane.isOpen)) return Effect.void
        const shards = [...lanesByPriority.keys()].map((partition) => ({ engine, id: { ...id, partition } }))
        return this.found.remove(shards, lanes)
      }).pipe(opening.withPermits(Number.MAX_SAFE_INTEGER), Effect.zipRight(removeLeftovers))
    }
  }
}
