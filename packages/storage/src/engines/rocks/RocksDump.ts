/**
 * A backup of the database: all keys and values of one moment, as files `dump/NUMBER` in the format of `RocksWrites`.
 * The package cannot make RocksDB's own checkpoints, but an iterator sees the database as it was when the iterator was made.
 */
import { existsSync } from "node:fs"
import { readdir, readFile, rm } from "node:fs/promises"
import { inThreadPool } from "@effectmq/runtime/scheduler/ThreadPool"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { type BackupFile, fileOfBytes, type PreparedBackup } from "../../ports/EngineBackup.js"
import * as NodeDisk from "../../disk/NodeDisk.js"
import type { StorageError } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import type { Rocks, RocksIterator, RocksWriter } from "./RocksDatabase.js"
import type { RocksLog } from "./RocksLog.js"
import { RocksWrites } from "./RocksWrites.js"

const folder = "dump"
/** A file ends once it has this size. */
const fileBytes = 4 * 1024 * 1024
const rowsPerRead = 1000
const allKeys = { gte: Buffer.of(0), lt: Buffer.of(0xff), highWaterMarkBytes: fileBytes / 4 }

const nextFile = async (iterator: RocksIterator, number: number): Promise<BackupFile | undefined> => {
  const writes = new RocksWrites()
  for (let bytes = 0; bytes < fileBytes;) {
    const rows = await inThreadPool("read", () => iterator.nextv(rowsPerRead))
    if (rows.length === 0) break
    for (const [key, value] of rows) {
      writes.put(key, value)
      bytes += key.length + value.length
    }
  }
  return writes.count === 0 ? undefined : fileOfBytes(`${folder}/${number}`, Buffer.from(writes.encode()))
}

const unreadable = (cause: unknown) =>
  definiteError({ reason: "io", message: `copying the RocksDB database: ${(cause as Error).message}`, cause })

export const dump = (database: Rocks): Effect.Effect<Stream.Stream<BackupFile, StorageError>, StorageError, Scope.Scope> =>
  Effect.acquireRelease(Effect.try({ try: () => database.iterator(allKeys), catch: unreadable }), (iterator) =>
    Effect.promise(() => iterator.close())
  ).pipe(
    Effect.map((iterator) =>
      Stream.unfold(1, (number) =>
        Effect.tryPromise({ try: () => nextFile(iterator, number), catch: unreadable }).pipe(
          Effect.map((file) => file && ([file, number + 1] as const))
        )
      )
    )
  )

export const prepareDump = (log: RocksLog): Effect.Effect<PreparedBackup, never, Scope.Scope> =>
  Effect.map(Effect.scope, (backupScope) => ({
    capture: Effect.gen(function* () {
      const { idle } = yield* Effect.acquireRelease(
        Effect.sync(() => log.pause()),
        ({ resume }) => Effect.sync(resume)
      )
      yield* Effect.promise(() => idle)
      return { files: Effect.succeed(yield* Scope.provide(dump(log.database), backupScope)) }
    })
  }))

export const hasDump = (directory: string): boolean => existsSync(join(directory, folder))

/** Moves a restored dump into the database. After a crash it continues with the files that are left. */
export const loadDump = async (directory: string, writer: RocksWriter): Promise<void> => {
  if (!hasDump(directory)) return
  const from = join(directory, folder)
  for (const name of await readdir(from)) {
    await writer.write(new Uint8Array(await readFile(join(from, name))).buffer, true)
    await rm(join(from, name))
  }
  await rm(from, { recursive: true })
  // A file that came back after a power loss would overwrite newer values.
  await NodeDisk.make.syncDirectory(directory)
}
