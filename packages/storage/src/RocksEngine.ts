/**
 * The RocksDB engine: one database of a node holds all shards. Made for very many small shards, which cost it no files of their own, and
 * for compaction by key. What was acknowledged survives a crash of the process and, with durability `fsync`, of the machine.
 *
 * It needs the package @nxtedition/rocksdb, which is loaded when the engine is opened.
 */
import { type Budget, noBudget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Semaphore from "effect/Semaphore"
import { existsSync } from "node:fs"
import { join } from "node:path"
import { liveOf, type Options } from "@effectmq/schemas/config/Live"
import { nodeClock } from "@effectmq/runtime/clock/NodeClock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { markedDamage } from "./engines/rocks/DamagedRocks.js"
import { DiskReserve } from "./disk/DiskReserve.js"
import { dueInSteps } from "./shards/cleaningPasses.js"
import { runsMayNeedCompaction } from "./compaction/CompactionPolicy.js"
import { EngineWitness } from "./disk/EngineWitness.js"
import { onDemand } from "./engines/onDemand.js"
import { mayNeedRetention, type RetainedRun } from "./shards/Retention.js"
import { compact } from "./engines/rocks/RocksCompaction.js"
import { isDamageText, missingRocks } from "./engines/rocks/RocksDatabase.js"
import { dump, hasDump, loadDump, prepareDump } from "./engines/rocks/RocksDump.js"
import { RocksErasure } from "./engines/rocks/RocksErasure.js"
import { isExchanging } from "./engines/rocks/RocksFolder.js"
import { checkWitness, loadShards } from "./engines/rocks/RocksLoad.js"
import { RocksLog, type RocksLogOptions } from "./engines/rocks/RocksLog.js"
import { rewriteChunk } from "./engines/rocks/RocksRewrite.js"
import type { RocksShard } from "./engines/rocks/RocksShard.js"
import { RocksStore } from "./engines/rocks/RocksStore.js"
import { scrubRocks } from "./engines/rocks/scrubRocks.js"
import * as NodeDisk from "./disk/NodeDisk.js"
import type { Rewrite } from "./ports/Rewrite.js"
import { ShardEngine, type ShardEngineService } from "./ShardEngine.js"
import { StorageError } from "./StorageError.js"
import { definiteError } from "./WriteOutcome.js"

export interface RocksEngineOptions {
  /** Where the database lies. One process at a time. */
  readonly directory: string
  /** A file outside the directory that records how many writes were synced, so that their loss is detected; none. */
  readonly witnessPath?: string | undefined
  /** Memory for blocks that were read; 64 MiB. */
  readonly cacheBytes?: number | undefined
  /** Memory for what was appended last, of all shards; 64 MiB. */
  readonly tailBytesMax?: number | undefined
  /** Largest batch; 16 MiB. */
  readonly batchBytesMax?: number | undefined
  /** Bytes that may wait to be written before appends are refused as `full`; 64 MiB. */
  readonly gatheredBytesMax?: number | undefined
  /** One write takes no more batches than this; 4 MiB. */
  readonly groupBytesMax?: number | undefined
  /** What retention removes at once; 1 MiB. */
  readonly runBytes?: number | undefined
  /** How late a sync may be for shards with durability `interval`; 100 ms. */
  readonly syncIntervalMs?: number | undefined
  /** How long compaction keeps the record that removes a key; 5 minutes. */
  readonly tombstoneRetentionMs?: number | undefined
  /** How often retention and compaction look whether anything is due; 30 s. */
  readonly cleanIntervalMs?: number | undefined
}

const mebibyte = 1024 * 1024

const logOptions = ({ of }: Budget, options: RocksEngineOptions): RocksLogOptions => ({
  batchBytesMax: options.batchBytesMax ?? 16 * mebibyte,
  gatheredBytesMax: options.gatheredBytesMax ?? 64 * mebibyte,
  groupBytesMax: options.groupBytesMax ?? of.rocksWrite.capped(4 * mebibyte),
  tailBytesMax: options.tailBytesMax ?? of.rocksTails.capped(64 * mebibyte),
  runBytes: options.runBytes ?? mebibyte,
  syncIntervalMs: options.syncIntervalMs ?? 100
})

/** Anything but an error of the port comes from the database. */
const failed =
  (action: string) =>
  (cause: unknown): StorageError => {
    if (cause instanceof StorageError) return cause
    const { message } = cause as Error
    return definiteError({ reason: isDamageText(message) ? "corrupt" : "io", message: `${action}: ${message}`, cause })
  }

const bytesOf = ({ sizeBytes }: RetainedRun): number => sizeBytes

const mayNeedCleaning = (shard: RocksShard, nowMs: number): boolean =>
  shard.runs.length > 0 &&
  (mayNeedRetention(shard.options, shard.runs[0].maxTimestampMs, shard.bytes, nowMs) ||
    runsMayNeedCompaction(shard, bytesOf, nowMs))

const isUsed = (directory: string): boolean =>
  existsSync(join(directory, "CURRENT")) || hasDump(directory) || isExchanging(directory) || markedDamage(directory) !== undefined

/** The engine of a directory; released with the scope. `syncIntervalMs` may change; the rest stays as it was first. */
export const make = (given: Options<RocksEngineOptions>) =>
  Effect.gen(function* () {
    const live = liveOf(given)
    const options = live.current
    const clock = yield* nodeClock
    const now = () => clock.nowMs()
    const budget = yield* MemoryBudget
    const databaseOptions = {
      budget,
      directory: options.directory,
      cacheBytes: options.cacheBytes ?? budget.of.rocksCache.capped(64 * mebibyte)
    }
    const damage = markedDamage(options.directory)
    if (damage !== undefined) return yield* definiteError({ reason: "corrupt", message: damage })
    const reserve = yield* DiskReserve
    const isNew = !isUsed(options.directory)
    const witness = options.witnessPath === undefined ? undefined : new EngineWitness(NodeDisk.make, options.witnessPath)
    yield* Effect.addFinalizer(() => Effect.promise(async () => witness?.close()))
    const log = yield* Effect.acquireRelease(
      Effect.tryPromise({
        try: async () => {
          const store = await RocksStore.open(databaseOptions)
          const log = new RocksLog(store, logOptions(budget, options), now, reserve)
          try {
            await loadDump(options.directory, store)
            if (witness !== undefined) await checkWitness(log, witness, options.directory)
            await loadShards(log)
            return log
          } catch (error) {
            await log.close({ isRefused: true })
            throw error
          }
        },
        catch: failed(`opening ${options.directory}`)
      }),
      (log) => Effect.promise(() => log.close())
    )
    const leave = reserve?.add({ owedBytes: () => log.gatheredBytes })
    yield* Effect.addFinalizer(() => Effect.sync(() => leave?.()))
    const stop = live.onChange((changed) => {
      log.options = logOptions(budget, { ...options, syncIntervalMs: changed.syncIntervalMs })
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))

    const clean = async (which: "due" | "all") => {
      for await (const shard of dueInSteps(log.shardsByName.values(), which === "all" ? () => true : mayNeedCleaning, now)) {
        log.retain(shard)
        const { tombstoneRetentionMs = options.tombstoneRetentionMs ?? 5 * 60 * 1000 } = shard.options
        await compact(log, shard, which, tombstoneRetentionMs)
      }
      await log.settled()
    }
    const oneClean = yield* Semaphore.make(1)
    const cleaned = (which: "due" | "all") =>
      oneClean.withPermits(1)(Effect.tryPromise({ try: () => clean(which), catch: failed("cleaning") }))
    const repeat = (work: Effect.Effect<void, StorageError>, failure: string) =>
      work.pipe(
        Effect.catch((error) => Effect.logError(failure, error)),
        Effect.delay(options.cleanIntervalMs ?? 30_000),
        Effect.forever,
        Effect.forkScoped
      )
    yield* repeat(cleaned("due"), "retention or compaction failed")
    const erasure = new RocksErasure(log, options.directory)
    const erasing = (run: () => Promise<void>) => Effect.tryPromise({ try: run, catch: failed("rebuilding the database") })
    const erasingIfDue = erasing(() => erasure.eraseIfDue())
    yield* repeat(erasingIfDue, "RocksDB still has deleted records in its files")
    const rewriting = <A>(run: () => Promise<A>) => Effect.tryPromise({ try: run, catch: failed("rewriting") })
    const rewriteAll = (rewrite: Rewrite) =>
      Effect.gen(function* () {
        yield* rewriting(() => log.settled())
        const shards = Array.from(log.shardsByName.values(), (shard) => ({ shard, to: shard.committed }))
        rewrite.plan(shards.reduce((bytes, { shard }) => bytes + shard.bytes, 0))
        let hasOldValues = !isNew
        for (const { shard, to } of shards) {
          for (let from = 0; from < to && !shard.removed;) {
            const step = yield* oneClean.withPermits(1)(rewriting(() => rewriteChunk(log, shard, { from, to }, rewrite)))
            from = step.nextOffset
            hasOldValues ||= step.isChanged
          }
        }
        if (!hasOldValues) return {}
        yield* rewriting(() => erasure.request())
        return yield* Effect.match(
          erasing(() => erasure.erase()),
          {
            onSuccess: () => ({}),
            onFailure: ({ message }) => ({
              note: `RocksDB keeps the replaced records until a later attempt succeeds: ${message}`
            })
          }
        )
      })
    const service: ShardEngineService = {
      name: "rocksdb",
      batchBytesMax: log.batchBytesMax,
      open: (id, wanted) => Effect.try({ try: () => log.open(id, wanted), catch: failed("opening a shard") }),
      list: Effect.sync(() => [...log.shardsByName.values()].map((shard) => shard.id)),
      remove: (id) => Effect.tryPromise({ try: () => erasure.remove(id), catch: failed("removing a shard") }),
      erasePredecessor: (tenant) => erasing(() => erasure.erasePredecessor(tenant)),
      clean: cleaned("all"),
      sync: Effect.tryPromise({ try: () => log.settled(), catch: failed("syncing") }),
      fenced: () => log.error,
      rewrite: rewriteAll,
      backup: dump(log.database),
      prepareBackup: prepareDump(log),
      scrub: scrubRocks(log.database, options.directory)
    }
    return service
  })

export const layer = (options: Options<RocksEngineOptions>): Layer.Layer<ShardEngine, StorageError> =>
  Layer.effect(ShardEngine, make(options))

/** The same, opened when the first shard is made; at the start where the directory has a database. */
export const layerOnDemand = (options: Options<RocksEngineOptions>): Layer.Layer<ShardEngine, StorageError> =>
  onDemand({
    name: "rocksdb",
    batchBytesMax: logOptions(noBudget, liveOf(options).current).batchBytesMax,
    engine: layer(options),
    isUsed: () => {
      const { directory, witnessPath } = liveOf(options).current
      return isUsed(directory) || (witnessPath !== undefined && existsSync(witnessPath))
    },
    missing: missingRocks
  })
