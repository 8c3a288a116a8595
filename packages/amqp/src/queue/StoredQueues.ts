/**
 * Where the queues of a node keep their messages: one shard for each queue and priority in use, made when the first message needs it, and
 * one compacted shard for what is settled.
 *
 * A queue's shards are called `__amqp.<hash of its name>.<when it was made>`, the partition being the priority: a queue that is made again
 * under its old name begins with new ones. Those of queues that do not outlive the process begin with `__amqp-passing.`, and go at the start.
 */
import { createHash } from "node:crypto"
import type { Time } from "@effectmq/messaging/Time"
import type { Live } from "@effectmq/schemas/config/Live"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { type ShardId, shardIdToString } from "@effectmq/schemas/ShardId"
import { replayShard } from "@effectmq/storage/replayShard"
import type { Cleanup, Durability, Shard, ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { isPersistentRecord } from "./MessageRecord.js"
import type { QueueDeclaration } from "./Queue.js"
import type { QueueStorage, StoredLane } from "./QueueStorage.js"
import { SettledJournal } from "./SettledJournal.js"
import type { LaneHead } from "./SettledRecords.js"
import { ShardLane, type ShardLanePorts } from "./ShardLane.js"
import type { Turns } from "./Turns.js"
import type { WritePressure } from "./WritePressure.js"

const keptPrefix = "__amqp."
const passingPrefix = "__amqp-passing."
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

interface FoundShard {
  readonly engine: ShardEngineService
  readonly id: ShardId
}

const hashOf = (name: string): string => createHash("sha256").update(name).digest("hex").slice(0, 32)
const queueOf = ({ tenant, topic }: ShardId): string => `${tenant}/${topic}`

/** Options that follow a setting: a shard looks at its durability with each append. */
const optionsOf = (durability: () => Durability, cleanup: Cleanup): ShardOptions => ({
  get durability() {
    return durability()
  },
  cleanup
})

const quorumOptions: ShardOptions = { durability: "fsync", cleanup: "delete" }
const passingOptions: ShardOptions = { durability: "os", cleanup: "delete" }

export class StoredQueues {
  /** Shards found at the start, by tenant and the hash of the queue's name. */
  private readonly foundByQueue = new Map<string, Array<FoundShard>>()
  private made = 0
  private readonly classicOptions = optionsOf(() => this.options.durability.current, "delete")
  private readonly ports: ShardLanePorts

  private constructor(
    private readonly options: StoredQueuesOptions,
    private readonly journal: SettledJournal
  ) {
    const { pressure, run, turns } = options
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
      const stored = new StoredQueues(options, journal)
      yield* stored.find
      return stored
    })
  }

  /** Finds the shards of queues; finishes removals that had begun, and removes what does not outlive a process. */
  private get find(): Effect.Effect<void, StorageError> {
    const { engine: usual, engines = [] } = this.options
    return Effect.gen(this, function* () {
      const exists = new Set<string>()
      const shards: Array<FoundShard> = []
      for (const engine of new Set([usual, ...engines])) for (const id of yield* engine.list) shards.push({ engine, id })
      for (const { engine, id } of shards) {
        if (id.topic.startsWith(passingPrefix) || this.journal.removedQueues.has(queueOf(id))) yield* engine.remove(id)
        else if (id.topic.startsWith(keptPrefix)) {
          exists.add(shardIdToString(id))
          const queue = `${id.tenant}/${id.topic.split(".")[1]}`
          this.foundByQueue.set(queue, [...(this.foundByQueue.get(queue) ?? []), { engine, id }])
        }
      }
      for (const queue of this.journal.removedQueues) yield* this.journal.forget(queue, [])
      yield* this.journal.clear((shard) => exists.has(shard))
    })
  }

  /** The storage of a queue, with what it held when the process ended. */
  storageOf(tenant: string, declaration: QueueDeclaration): Effect.Effect<QueueStorage, StorageError> {
    const { durable, kind, name, settings } = declaration
    return Effect.gen(this, function* () {
      const hash = hashOf(name)
      const found = durable ? (this.foundByQueue.get(`${tenant}/${hash}`) ?? []) : []
      // They stay known past a transient namesake: a second set of shards under one name would hide one of the two after a restart.
      if (durable) this.foundByQueue.delete(`${tenant}/${hash}`)
      const generation = `${this.options.turns.time.nowMs().toString(36)}-${(this.made++).toString(36)}`
      const topic = found[0]?.id.topic ?? `${durable ? keptPrefix : passingPrefix}${hash}.${generation}`
      const { engine: usual, engines = [] } = this.options
      const engine = found[0]?.engine ?? engines.find((one) => one.name === settings.engine) ?? usual
      const shardOptions = kind === "quorum" ? quorumOptions : durable ? this.classicOptions : passingOptions
      const lanesByPriority = new Map<number, StoredLane>()
      const keepsAll = kind === "quorum"
      for (const one of found) lanesByPriority.set(one.id.partition, yield* this.restore(one, shardOptions, keepsAll))
      return this.storage(engine, { tenant, topic, partition: 0 }, shardOptions, lanesByPriority, keepsAll)
    })
  }

  private restore(
    { engine, id }: FoundShard,
    shardOptions: ShardOptions,
    keepsAll: boolean
  ): Effect.Effect<StoredLane, StorageError> {
    return Effect.gen(this, function* () {
      const shard = yield* engine.open(id, shardOptions)
      const lane = new ShardLane(shardIdToString(id), this.ports, keepsAll)
      const head = this.journal.hand(lane, shard)
      const { settled } = lane
      const countUnsettled = () => shard.endOffset() - settled.lowest - settled.aboveCount
      if (countUnsettled() > 0) lane.unsettledBytes = yield* this.takeStock(lane, shard, head)
      const count = countUnsettled()
      lane.open(shard)
      return { store: lane, fromOffset: settled.lowest, count, bytes: lane.unsettledBytes }
    })
  }

  /**
   * Bytes of the bodies that are not settled: those that were counted, and those that came since. On the way, what was only here for want of
   * memory is settled: the process that it was to live in has ended.
   */
  private takeStock(lane: ShardLane, shard: Shard, head: LaneHead | undefined): Effect.Effect<number, StorageError> {
    const { keepsAll, settled } = lane
    const isCounted = head !== undefined && head.countedTo <= shard.endOffset()
    const countedTo = isCounted ? head.countedTo : 0
    let bytes = isCounted ? head.bytes : 0
    const passingFrom = !keepsAll && lane.passingTo > settled.lowest ? lane.passingFrom : countedTo
    const from = Math.max(settled.lowest, Math.min(countedTo, passingFrom))
    const replay = replayShard(shard, from, (batch) =>
      forEachRecord(batch, (record) => {
        const { offset, valueEnd, valueStart } = record
        if (offset < from || settled.isSettled(offset)) return
        const isKept = keepsAll || isPersistentRecord(record)
        if (!isKept) settled.settle(offset)
        if (isKept && offset >= countedTo) bytes += valueEnd - valueStart
        else if (!isKept && offset < countedTo) bytes -= valueEnd - valueStart
      })
    )
    return Effect.orDie(replay).pipe(Effect.map(() => Math.max(0, bytes)))
  }

  private storage(
    engine: ShardEngineService,
    id: ShardId,
    shardOptions: ShardOptions,
    lanesByPriority: Map<number, StoredLane>,
    keepsAll: boolean
  ): QueueStorage {
    const { journal } = this
    const queue = queueOf(id)
    // Each opening of a shard holds one permit. A removal takes all, and so waits for them.
    const opening = Effect.unsafeMakeSemaphore(Number.MAX_SAFE_INTEGER)
    const open = (lane: ShardLane, partition: number) =>
      this.options.run(
        engine.open({ ...id, partition }, shardOptions).pipe(
          Effect.map((shard) => lane.open(shard)),
          Effect.catchAll((error) =>
            Effect.zipRight(
              Effect.logError("a queue cannot store messages", { queue, error: error.message }),
              Effect.sync(() => lane.refuseAll())
            )
          ),
          opening.withPermits(1)
        )
      )
    return {
      priorities: [...lanesByPriority.keys()],
      lane: (priority, owner) => {
        let stored = lanesByPriority.get(priority)
        if (stored === undefined) {
          const lane = new ShardLane(shardIdToString({ ...id, partition: priority }), this.ports, keepsAll)
          lane.openLater = () => open(lane, priority)
          stored = { store: lane, fromOffset: 0, count: 0, bytes: 0 }
          lanesByPriority.set(priority, stored)
        }
        ;(stored.store as ShardLane).owner = owner
        return stored
      },
      whenSettled: (callback) => journal.whenDurable(callback),
      remove: Effect.suspend(() => {
        const lanes = [...lanesByPriority.values()].map(({ store }) => store as ShardLane)
        for (const lane of lanes) lane.discard()
        if (!lanes.some((lane) => lane.isOpen)) return Effect.void
        return journal
          .markRemoved(queue)
          .pipe(
            Effect.andThen(Effect.forEach(lanesByPriority.keys(), (partition) => engine.remove({ ...id, partition }))),
            Effect.andThen(journal.forget(queue, lanes))
          )
      }).pipe(opening.withPermits(Number.MAX_SAFE_INTEGER))
    }
  }
}
