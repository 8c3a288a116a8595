/**
 * The source ids that the destinations of one shard group have stored, by which they recognise a message that the broker passes on again.
 *
 * The ids are in a compacted shard of their own, so consumers never see them, and they outlast the retention, compaction and consumption of
 * their messages. That shard is created by the first id.
 *
 * Invariant: the table is bounded. Each destination keeps its latest ids, and the largest destinations give way if the group has too many.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import { DestinationSources, type SourceStore } from "./DestinationSources.js"
import { NumberedBatches } from "./NumberedBatches.js"
import { readSourceBatch, type SourceBatch, writeSourceBatch } from "./SourceBatch.js"
import type { StateCodec } from "../tables/StateCodec.js"
import { type StateChange, StateTable, type Written } from "../tables/StateTable.js"
import type { WriterTime } from "../tables/StateWriter.js"

/** In units of `DestinationSources.weight`. A unit takes about 70 bytes of memory. */
export interface SourceLimits {
  readonly destinationWeightMax: number
  readonly groupWeightMax: number
}

export interface SourceTableOptions {
  readonly engine: ShardEngineService
  /** The partitions and the queues of a group have separate tables. */
  readonly of: "partitions" | "queues"
  readonly time: WriterTime
  readonly run: (effect: Effect.Effect<void>) => void
  readonly limits?: SourceLimits | undefined
}

const defaultLimits: SourceLimits = { destinationWeightMax: 150_000, groupWeightMax: 450_000 }

/** Ids are evicted in bulk, when a limit is exceeded by this factor. */
const slack = 1.1

/** Queues remove a key for each batch that clients publish, and the next owner would have to replay those removals. */
const earlyCompaction = { tombstoneRetentionMs: 10_000, segmentBytes: 4 * 1024 * 1024 }

const keyOf = (destination: string, number: number): string => `${destination}\0${number}`

const partsOf = (key: string): readonly [destination: string, number: number] => {
  const at = key.lastIndexOf("\0")
  return [key.slice(0, at), Number(key.slice(at + 1))]
}

const writer = new ByteWriter({ sizeBytes: 1024 })

const codec: StateCodec<SourceBatch> = {
  append: (builder, key, batch, nowMs) => {
    writer.reset(64 * 1024)
    writeSourceBatch(writer, batch)
    builder.appendRange(nowMs, key, writer.buffer, 0, writer.position)
  },
  read: ({ bytes, valueEnd, valueStart }) => readSourceBatch(new ByteReader().reset(bytes, valueStart, valueEnd))
}

/** The highest weight to which the largest destinations can be cut so that the sum is at most `sumMax`. */
const fairShareOf = (weights: Array<number>, sumMax: number): number => {
  let rest = sumMax
  for (const [index, weight] of weights.sort((left, right) => left - right).entries()) {
    const share = rest / (weights.length - index)
    if (weight > share) return share
    rest -= weight
  }
  return sumMax
}

export class SourceTable implements SourceStore {
  readonly numbered: NumberedBatches
  private readonly destinationsByName = new Map<string, DestinationSources>()
  private readonly shardId: ShardId
  private table: StateTable<SourceBatch> | undefined
  /** The changes that wait while the shard is being created. */
  private readonly unwritten: Array<StateChange<SourceBatch>> = []
  private lastNumber = 0
  private weight = 0

  private constructor(private readonly options: SourceTableOptions) {
    this.numbered = new NumberedBatches(options.time)
    this.shardId = { tenant: "default", topic: `__effectmq_sources_${options.of}`, partition: 0 }
  }

  static open(options: SourceTableOptions): Effect.Effect<SourceTable, StorageError> {
    return Effect.gen(function* () {
      const sources = new SourceTable(options)
      const { tenant, topic } = sources.shardId
      if ((yield* options.engine.list).some((id) => id.topic === topic && id.tenant === tenant)) yield* sources.openShard()
      return sources
    })
  }

  /** The name must not be used again by a later topic or queue. */
  destination(name: string): DestinationSources {
    const known = this.destinationsByName.get(name)
    if (known !== undefined) return known
    const destination = new DestinationSources(name, this)
    this.destinationsByName.set(name, destination)
    return destination
  }

  /** undefined for a destination that has had no ids. */
  find(name: string): DestinationSources | undefined {
    return this.destinationsByName.get(name)
  }

  destinations(): ReadonlyArray<DestinationSources> {
    return [...this.destinationsByName.values()]
  }

  /** The destination was deleted. */
  remove(name: string): void {
    this.destinationsByName.get(name)?.shrinkTo(0)
    this.destinationsByName.delete(name)
  }

  /** The ids of a destination that moves to another shard group. undefined if it has none. */
  export(name: string): Uint8Array | undefined {
    const batches = [...(this.find(name)?.batchesByNumber.values() ?? [])].filter(({ state }) => state !== "volatile")
    const exported = new ByteWriter({ sizeBytes: 1024 })
    for (const batch of batches) writeSourceBatch(exported, batch)
    return batches.length === 0 ? undefined : exported.copy()
  }

  /** Replaces the ids of a destination with those that another shard group has exported. Succeeds when they are durable. */
  import(name: string, exported: Uint8Array | undefined): Effect.Effect<void, StorageError> {
    return awaitCallback((resume) => {
      this.find(name)?.shrinkTo(0)
      if (exported === undefined) return resume(Effect.void)
      const destination = this.destination(name)
      let openCount = 0
      const done: Written = (error) => {
        if (error !== undefined) resume(Effect.fail(error))
        else if (--openCount === 0) resume(Effect.void)
      }
      for (const reader = new ByteReader(exported); reader.remaining > 0; openCount++) {
        const batch = readSourceBatch(reader)
        const number = this.nextNumber()
        destination.put(number, batch)
        this.write(name, number, batch, done)
      }
      this.keepWithinLimits(destination)
    })
  }

  // --- SourceStore

  /** An engine makes its appends durable in their order, but a full disk may refuse one and store the next. The engine `memory` makes nothing durable. */
  precedes(engineName: string): boolean {
    const { name, space } = this.options.engine
    return engineName === "memory" || (this.table !== undefined && engineName === name && space?.isExhausted() !== true)
  }

  nextNumber(): number {
    this.numbered.beforeBatch()
    return ++this.lastNumber
  }

  write(destination: string, number: number, batch: SourceBatch | undefined, done?: Written): void {
    const change = { key: keyOf(destination, number), value: batch, done }
    if (this.table !== undefined) this.table.write(change)
    else if (this.unwritten.push(change) === 1) this.options.run(Effect.andThen(Effect.yieldNow, this.createShard()))
  }

  flush(): void {
    this.table?.flush()
  }

  resized(change: number): void {
    this.weight += change
  }

  keepWithinLimits(destination: DestinationSources): void {
    const { destinationWeightMax, groupWeightMax } = this.options.limits ?? defaultLimits
    if (destination.weight > destinationWeightMax * slack) destination.shrinkTo(destinationWeightMax)
    if (this.weight <= groupWeightMax * slack) return
    const all = this.destinations()
    const share = fairShareOf(
      all.map(({ weight }) => weight),
      groupWeightMax
    )
    for (const one of all) one.shrinkTo(share)
  }

  private createShard(): Effect.Effect<void> {
    return Effect.match(this.openShard(), {
      onSuccess: (table) => {
        for (const change of this.unwritten.splice(0)) table.write(change)
        table.flush()
      },
      onFailure: (error) => {
        for (const { done } of this.unwritten.splice(0)) done?.(error)
      }
    })
  }

  private openShard(): Effect.Effect<StateTable<SourceBatch>, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const compaction = this.options.of === "queues" ? earlyCompaction : {}
      const shard = yield* this.options.engine.open(this.shardId, { durability: "fsync", cleanup: "compact", ...compaction })
      const put = (key: string, batch: SourceBatch | undefined) => {
        const [name, number] = partsOf(key)
        this.lastNumber = Math.max(this.lastNumber, number)
        ;(batch === undefined ? this.find(name) : this.destination(name))?.put(number, batch)
      }
      const table = new StateTable<SourceBatch>(shard, this.options.time, codec, {
        get: (key) => {
          const [name, number] = partsOf(key)
          return this.find(name)?.batchesByNumber.get(number)
        },
        set: put,
        delete: (key) => put(key, undefined)
      })
      yield* Effect.catchTag(table.replay(), "OffsetOutOfRange", ({ offset }) =>
        Effect.fail(definiteError({ reason: "io", message: `${this.shardId.topic} cannot be read at offset ${offset}` }))
      )
      this.table = table
      return table
    })
  }
}
