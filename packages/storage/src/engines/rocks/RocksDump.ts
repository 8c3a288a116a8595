/**
 * A backup of the database: all keys and values of one moment, as files `dump/NUMBER` in the format of `RocksWrites`.
 * The package cannot make RocksDB's own checkpoints, but an iterator sees the database as it was when the iterator was made.
 */
import { existsSync } from "node:fs"
import { readdir, readFile, rm } from "node:fs/promises"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { type BackupFile, fileOfBytes, IsDeletedShard, type PreparedBackup } from "../../ports/EngineBackup.js"
import * as NodeDisk from "../../disk/NodeDisk.js"
import type { StorageError } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import type { RocksIterator, RocksReader } from "./RocksDatabase.js"
import { decodeShard, encodeShard, isRecordKey, isShardKey, shardNumberOf } from "./RocksKeys.js"
import type { RocksLog } from "./RocksLog.js"
import type { RocksShard } from "./RocksShard.js"
import type { RocksStore } from "./RocksStore.js"
import { RocksWrites } from "./RocksWrites.js"

const folder = "dump"
/** A file ends once it has this size. */
const fileBytes = 4 * 1024 * 1024
const rowsPerRead = 1000
const allKeys = { gte: Buffer.of(0), lt: Buffer.of(0xff), highWaterMarkBytes: fileBytes / 4 }

/** The end offsets of the shards that are copied without their records, by shard number. */
type Emptied = ReadonlyMap<number, number>

/** Returns undefined if the row is left out. An emptied shard keeps its end offset, so later entries of a journal still fit. */
const copiedValue = (key: Buffer, value: Buffer, emptied: Emptied): Buffer | undefined => {
  const endOffset = isShardKey(key) || isRecordKey(key) ? emptied.get(shardNumberOf(key)) : undefined
  if (endOffset === undefined) return value
  if (!isShardKey(key)) return undefined
  const shard = decodeShard(value)
  return encodeShard({ ...shard, startOffset: Math.max(shard.startOffset, endOffset) })
}

const nextFile = async (iterator: RocksIterator, number: number, emptied: Emptied): Promise<BackupFile | undefined> => {
  const writes = new RocksWrites()
  for (let bytes = 0; bytes < fileBytes;) {
    const rows = await iterator.nextv(rowsPerRead)
    if (rows.length === 0) break
    for (const [key, stored] of rows) {
      const value = copiedValue(key, stored, emptied)
      if (value === undefined) continue
      writes.put(key, value)
      bytes += key.length + value.length
    }
  }
  return writes.count === 0 ? undefined : fileOfBytes(`${folder}/${number}`, Buffer.from(writes.encode()))
}

const unreadable = (cause: unknown) =>
  definiteError({ reason: "io", message: `copying the RocksDB database: ${(cause as Error).message}`, cause })

export const dump = (
  database: RocksReader,
  emptied: Emptied = new Map()
): Effect.Effect<Stream.Stream<BackupFile, StorageError>, StorageError, Scope.Scope> =>
  Effect.acquireRelease(Effect.try({ try: () => database.iterator(allKeys), catch: unreadable }), (iterator) =>
    Effect.promise(() => iterator.close())
  ).pipe(
    Effect.map((iterator) =>
      Stream.unfold(1, (number) =>
        Effect.tryPromise({ try: () => nextFile(iterator, number, emptied), catch: unreadable }).pipe(
          Effect.map((file) => file && ([file, number + 1] as const))
        )
      )
    )
  )

export const prepareDump = (log: RocksLog): Effect.Effect<PreparedBackup, never, Scope.Scope> =>
  Effect.gen(function* () {
    const [backupScope, isDeleted] = [yield* Effect.scope, yield* IsDeletedShard]
    const deleted: Array<RocksShard> = []
    yield* visitInSteps("storage.erasure", log.shardsByName.values(), (shard) => {
      if (isDeleted(shard.id)) deleted.push(shard)
    })
    const capture = Effect.gen(function* () {
      const { idle } = yield* Effect.acquireRelease(
        Effect.sync(() => log.pause()),
        ({ resume }) => Effect.sync(resume)
      )
      yield* Effect.promise(() => idle)
      // A name may have been used again since the preparation.
      const emptied = new Map(deleted.filter(({ id }) => isDeleted(id)).map(({ committed, number }) => [number, committed]))
      return { files: Effect.succeed(yield* Scope.provide(dump(log.database, emptied), backupScope)) }
    })
    return { capture }
  })

export const hasDump = (directory: string): boolean => existsSync(join(directory, folder))

/** Moves a restored dump into the database. After a crash it continues with the files that are left. */
export const loadDump = async (directory: string, store: RocksStore): Promise<void> => {
  if (!hasDump(directory)) return
  const from = join(directory, folder)
  for (const name of await readdir(from)) {
    await store.write(new Uint8Array(await readFile(join(from, name))).buffer, true)
    await rm(join(from, name))
  }
  await rm(from, { recursive: true })
  // A file that came back after a power loss would overwrite newer values.
  await NodeDisk.make.syncDirectory(directory)
}
