/**
 * A fixed range of a topic as a file: partition after partition, by offset, committed records only.
 *
 * Invariants
 * - Memory does not grow with the range, but for Parquet's footer: a few groups of records are in memory at a time.
 * - Groups are cut by the records and the memory budget alone, so the same range gives the same bytes.
 * - A range that cannot be given whole fails: no file ends early and looks complete.
 */
import { decodedSizeOf, shardFinder, TopicReader, type TopicRecord } from "@effectmq/topics/TopicReader"
import type { ExportFormat } from "@effectmq/schemas/admin/Export"
import type { Metadata } from "@effectmq/metadata/Metadata"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import * as Stream from "effect/Stream"
import * as FileEncoder from "./FileEncoder.js"
import { footerBytesMax, groupBytes } from "./exportMemory.js"

const { ExportError } = FileEncoder

/** `to` is not included. */
export interface PartitionRange {
  readonly partition: number
  readonly from: number
  readonly to: number
}

/** All that are given narrow the range. Times stand for the first offset whose record is not older. */
export interface Bounds {
  readonly partition?: number | undefined
  readonly from?: number | undefined
  readonly to?: number | undefined
  readonly sinceMs?: number | undefined
  readonly untilMs?: number | undefined
}

const partitionsAtOnceMax = 16

/** For a failover, and for a transaction that is open in the range. */
const patience = Schedule.max([Schedule.spaced("500 millis"), Schedule.recurs(120)])

/** The offsets that the bounds stand for now, within what the topic holds. */
export const rangesOf = (
  topic: Topic,
  bounds: Bounds,
  partitions: ReadonlyArray<number> = bounds.partition === undefined
    ? Array.from({ length: topic.partitions }, (_, at) => at)
    : [bounds.partition]
): Effect.Effect<ReadonlyArray<PartitionRange>, StorageError, ShardEngines> =>
  Effect.flatMap(shardFinder(topic, partitions), (find) => {
    const pause = makePause("export.topic-export")
    const rangeOf = (partition: number) =>
      Effect.gen(function* () {
        yield* pause
        const shard = yield* find(partition)
        if (shard === undefined) return { partition, from: 0, to: 0 }
        const [start, end] = [shard.startOffset(), shard.committedOffset()]
        const at = (timeMs: number | undefined, otherwise: number) =>
          timeMs === undefined || start === end ? Effect.succeed(otherwise) : shard.offsetForTimestamp(timeMs)
        const to = Math.max(start, Math.min(end, bounds.to ?? end, yield* at(bounds.untilMs, end)))
        return { partition, from: Math.min(to, Math.max(start, bounds.from ?? 0, yield* at(bounds.sinceMs, 0))), to }
      })
    return Effect.forEach(partitions, rangeOf, { concurrency: partitionsAtOnceMax })
  })

const recordsOf = (topic: Topic, { from, partition, to }: PartitionRange) => {
  const reader = new TopicReader(topic, partition)
  const failure = (error: StorageError | OffsetOutOfRange) =>
    new ExportError({
      message: error._tag === "StorageError" ? error.message : `offset ${error.offset} of partition ${partition} is gone`
    })
  const blocked = new ExportError({ message: `a transaction stays open in the range of partition ${partition}` })
  const step = (offset: number) =>
    reader.read(offset).pipe(
      Effect.retry({
        schedule: patience,
        while: (error) => error._tag === "StorageError" && ["io", "not-owner"].includes(error.reason)
      }),
      Effect.mapError(failure),
      Effect.filterOrFail(
        ({ nextOffset }) => nextOffset > offset,
        () => blocked
      ),
      Effect.retry({ schedule: patience, while: (error) => error === blocked })
    )
  return Stream.unfold(from, (offset) =>
    offset >= to
      ? Effect.undefined
      : Effect.map(step(offset), ({ nextOffset, records }) => [records.filter((one) => one.offset < to), nextOffset] as const)
  )
}

const encoderOf = (options: FileEncoder.FileOptions) =>
  Effect.flatMap(MemoryBudget, (budget) => FileEncoder.make({ ...options, footerBytesMax: footerBytesMax(budget) }))

export const stream = (
  topic: Topic,
  ranges: ReadonlyArray<PartitionRange>,
  options: { readonly format: ExportFormat } & Pick<FileEncoder.ColumnOptions, "subject" | "version">
): Stream.Stream<Uint8Array, FileEncoder.ExportError, Metadata | ShardEngines> =>
  Stream.unwrap(
    Effect.map(
      Effect.all([encoderOf({ ...options, tenant: topic.tenant, topic: topic.name }), MemoryBudget]),
      ([encoder, budget]) => {
        const group: Array<TopicRecord> = []
        let bytes = 0
        const fullGroups = (records: ReadonlyArray<TopicRecord>) =>
          records.flatMap((record) => {
            group.push(record)
            bytes += decodedSizeOf(record)
            if (bytes < groupBytes(budget)) return []
            bytes = 0
            return [group.splice(0)]
          })
        return Stream.fromIterable(ranges).pipe(
          Stream.flatMap((range) => recordsOf(topic, range)),
          Stream.map(fullGroups),
          Stream.flattenIterable,
          Stream.concat(Stream.sync(() => group)),
          Stream.buffer({ capacity: 1 }),
          Stream.mapEffect(encoder.write),
          Stream.concat(Stream.fromEffect(encoder.end)),
          Stream.filter(({ length }) => length > 0)
        )
      }
    )
  )
