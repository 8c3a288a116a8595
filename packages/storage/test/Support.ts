/**
 * What the suites of this package share: the helpers of `EngineHarness`, and engines on simulated disks.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { Disk, type DiskService } from "@effectmq/storage/disk/Disk"
import * as FileEngine from "@effectmq/storage/FileEngine"
import type { Shard, StoredOptions } from "@effectmq/storage/Shard"
import { appendStored } from "@effectmq/storage/shards/appendStored"
import type { ShardEngine, ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import type { StorageError } from "@effectmq/storage/StorageError"
import { idOf, plainOptions, type Running, run } from "@effectmq/testing/engines/EngineHarness"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { FileLog } from "../src/engines/file/FileLog.js"
import { type FileLogOptions, resolveFileLogOptions } from "../src/engines/file/FileLogOptions.js"
import { recover } from "../src/engines/file/recovery/Recovery.js"
import { toStorageError } from "../src/disk/StorageFailure.js"

export * from "@effectmq/testing/engines/EngineHarness"

/** Small files, so that a few kilobytes exercise every path. */
export const smallFiles = {
  directory: "/data",
  walFileBytes: 8192,
  walFilesMax: 3,
  groupBytesMax: 2048,
  batchBytesMax: 4096,
  segmentBytes: 6000,
  compactSegmentBytes: 3000,
  openFilesMax: 3,
  tablesMax: 2,
  tombstoneRetentionMs: 0
} as const

export const fileLayer = (
  disk: DiskService,
  options: Partial<FileEngine.FileEngineOptions> = {}
): Layer.Layer<ShardEngine, StorageError> =>
  FileEngine.layerDisk({ ...smallFiles, ...options }).pipe(Layer.provide(Layer.succeed(Disk, disk)))

/** The file engine without its layer, for suites that start it thousands of times. Rejects with `StorageError`. */
export const startBare = async (
  disk: SimulatedDisk,
  given: Partial<FileLogOptions> = {}
): Promise<Running & { readonly fileLog: FileLog }> => {
  const options = resolveFileLogOptions({ ...smallFiles, ...given })
  const hooks = { now: () => 2_000_000, synced: () => {}, appended: () => {} }
  const failed = (cause: unknown) => toStorageError("a test", cause)
  let log: FileLog
  try {
    disk.makeDirectory(options.directory)
    log = await recover(disk, options, hooks, disk.random)
  } catch (cause) {
    throw failed(cause)
  }
  const engine: ShardEngineService = {
    name: "file",
    open: (id, wanted) => Effect.try({ try: () => log.open(id, wanted), catch: failed }),
    list: Effect.sync(() => [...log.shardsByNumber.values()].map((shard) => shard.id)),
    remove: (id) => Effect.tryPromise({ try: () => log.remove(id), catch: failed }),
    clean: Effect.tryPromise({ try: () => log.clean("all"), catch: failed }),
    fenced: () => log.wal.error
  }
  return {
    engine,
    fileLog: log,
    open: (topic, options = plainOptions) => run(engine.open(idOf(topic), options)),
    tick: () => log.tick(),
    close: () => log.close()
  }
}

/** A seeded generator of numbers from 0 to 1 (mulberry32). */
export const seeded = (seed: number): (() => number) => {
  let state = seed >>> 0
  return () => {
    state = (state + 0x6d2b79f5) >>> 0
    let mixed = Math.imul(state ^ (state >>> 15), state | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 4294967296
  }
}

/** A batch that contains these, as an entry of a journal does, and their ranges in it. */
export const entryOf = (...batches: ReadonlyArray<Uint8Array>) => {
  const builder = new RecordBatchBuilder()
  const value = Buffer.concat(batches)
  builder.append(0, undefined, value)
  const entry = builder.finish()
  let end = entry.length - 1 - value.length
  return { entry, embedded: batches.map(({ length }) => ({ start: end, end: (end += length) })) }
}

/** A new file of the write-ahead log is filled with zeros, which is not the cost of an append. */
export const isFiller = (buffer: Uint8Array): boolean => buffer.every((byte) => byte === 0)

/** Appends as a journal does. */
export const put = (shard: Shard, batch: Uint8Array, options?: StoredOptions) =>
  new Promise<void>((resolve, reject) => {
    appendStored(shard, batch, (error) => (error === undefined ? resolve() : reject(error)), options)
  })
