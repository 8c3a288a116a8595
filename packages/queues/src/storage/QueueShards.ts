/**
 * The storage of one queue: a lane for each priority in use, each with a shard of the same topic. A node may have a hundred thousand of
 * these, so one holds no closures and no effects.
 */
import type { SourceTable } from "@effectmq/eventsource/deduplication/SourceTable"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { LaneStoreOwner } from "../LaneStore.js"
import type { QueueDeclaration } from "../Queue.js"
import type { QueueStorage, StoredLane } from "../QueueStorage.js"
import type { SettledJournal } from "./SettledJournal.js"
import type { ShardLane } from "./ShardLane.js"
import { type FoundShard, type FoundShards, queueOf } from "./FoundShards.js"

/** What the queues of a shard group share. */
export interface QueueShardsPorts {
  readonly found: FoundShards
  readonly journal: SettledJournal
  readonly sources: SourceTable
  readonly run: (effect: Effect.Effect<void>) => void
  newLane(shard: FoundShard, keepsAll: boolean): ShardLane
  newTopic(declaration: QueueDeclaration, queueId: string | undefined): string
  optionsOf(declaration: QueueDeclaration): ShardOptions
}

export const unsettledCount = ({ settled }: ShardLane, endOffset: number): number =>
  endOffset - settled.lowest - settled.aboveCount

export class QueueShards implements QueueStorage {
  /** In the same order. */
  priorities: ReadonlyArray<number> = []
  lanes: ReadonlyArray<ShardLane> = []
  /** Shards that are being created. A removal waits for them. */
  private openingCount = 0
  private whenOpened: (() => void) | undefined

  constructor(
    private readonly ports: QueueShardsPorts,
    readonly engine: ShardEngineService,
    readonly tenant: string,
    private readonly declaration: QueueDeclaration,
    readonly queueId: string | undefined,
    /** If the queue has no shards yet, the topic is chosen when the first lane needs it. */
    private topic: string | undefined
  ) {}

  get options(): ShardOptions {
    return this.ports.optionsOf(this.declaration)
  }

  get keepsAll(): boolean {
    return this.declaration.kind === "quorum"
  }

  shardOf(priority: number): FoundShard {
    this.topic ??= this.ports.newTopic(this.declaration, this.queueId)
    return { engine: this.engine, id: { tenant: this.tenant, topic: this.topic, partition: priority } }
  }

  find(priority: number): ShardLane | undefined {
    return this.lanes[this.priorities.indexOf(priority)]
  }

  add(priority: number, lane: ShardLane): ShardLane {
    this.priorities = this.priorities.concat(priority)
    this.lanes = this.lanes.concat(lane)
    return lane
  }

  lane(priority: number, owner: LaneStoreOwner): StoredLane {
    const store = this.find(priority) ?? this.add(priority, this.emptyLane(priority))
    store.owner = owner
    const count = unsettledCount(store, store.endOffset())
    return { store, fromOffset: store.settled.lowest, count, bytes: store.unsettledBytes }
  }

  whenSettled(callback: (isDurable: boolean) => void): void {
    this.ports.journal.whenDurable(callback)
  }

  get remove(): Effect.Effect<void, StorageError> {
    const { declaration, ports, tenant } = this
    const { found, sources } = ports
    const opened = awaitCallback<void>((resume) => {
      if (this.openingCount === 0) resume(Effect.void)
      else this.whenOpened = () => resume(Effect.void)
    })
    return Effect.gen({ self: this }, function* () {
      // Another shard may have begun to open before this fiber runs again.
      while (this.openingCount > 0) yield* opened
      const { lanes, priorities } = this
      for (const lane of lanes) lane.discard()
      for (const { name } of lanes) sources.remove(name)
      const shards = priorities.map((priority) => this.shardOf(priority))
      if (lanes.some((lane) => lane.isOpen)) yield* found.remove(shards, lanes)
      if (declaration.durable) yield* found.remove(found.take(tenant, declaration.name))
    })
  }

  /** Its shard is created when the first message needs it. */
  private emptyLane(priority: number): ShardLane {
    const shard = this.shardOf(priority)
    const lane = this.ports.newLane(shard, this.keepsAll)
    lane.openLater = () => this.create(lane, shard.id)
    return lane
  }

  private create(lane: ShardLane, id: ShardId): void {
    const again = lane.openLater
    lane.openLater = undefined
    const failed = (error: StorageError) => {
      lane.openLater = again
      lane.refuseAll()
      return Effect.logError("a queue cannot store messages", { queue: queueOf(id), error: error.message })
    }
    const ended = Effect.sync(() => {
      if (--this.openingCount === 0) this.whenOpened?.()
    })
    this.openingCount++
    const opened = Effect.map(this.engine.open(id, this.options), (shard) => lane.open(shard))
    this.ports.run(opened.pipe(Effect.catch(failed), Effect.ensuring(ended)))
  }
}
