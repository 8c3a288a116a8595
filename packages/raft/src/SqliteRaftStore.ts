/**
 * A Raft store in one SQLite file, in WAL mode. A commit is answered when SQLite's log is synced up to it: what `synchronous = FULL`
 * does, done beside other work (docs/architecture/metadata.md#raft). Beside the file lies a witness of what was acknowledged
 * (stores/sqlite/Witness), so that a store which lost some of that is not opened.
 *
 * Invariants
 * - Every change is one statement that inserts one row, so it is there whole or not at all. The newest row of the log says which rows
 *   and which snapshot count; what it no longer names is garbage, deleted afterwards in small pieces.
 * - One process has the file: it is locked from open to close.
 * - Everything is checked at open; what SQLite does to the file is heard of: it makes no checkpoint of its own accord.
 */
import * as SqlClient from "effect/sql/SqlClient"
import type { Ballast } from "@effectmq/storage/disk/Ballast"
import { Disk, type DiskError } from "@effectmq/storage/disk/Disk"
import * as NodeDisk from "@effectmq/storage/disk/NodeDisk"
import * as SqliteClient from "@effectmq/storage/sqlite/SqliteClient"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { checkPagesInThread } from "./stores/sqlite/checkPagesInThread.js"
import { serve } from "./stores/sqlite/ServedStore.js"
import { checkPages, checkTables, connect } from "./stores/sqlite/SqliteFile.js"
import { readContent } from "./stores/sqlite/StoreContent.js"
import { guarded } from "./stores/sqlite/StoreFailure.js"
import { bytesOf, checkPresent, makeIfMissing, openLog, openWitness, refuseIfDeleted } from "./stores/sqlite/StoreFiles.js"
import { withBallast } from "./stores/sqlite/withBallast.js"
import { RaftStore, type RaftStoreError, type RaftStoreService } from "./RaftStore.js"

export interface SqliteRaftStoreOptions {
  /** Its directory must be there. `<filename>-wal` and `<filename>-witness` belong to it. */
  readonly filename: string
  /** The size of SQLite's write-ahead log that triggers a checkpoint. Default 1 MiB. */
  readonly checkpointBytes?: number
  /** A write that finds the disk full takes its space from here. */
  readonly ballast?: Ballast | undefined
  /** A second witness in another directory. It shows that the store's files were all deleted, or all replaced by older ones. */
  readonly outerWitness?: {
    readonly path: string
    /** Whether an empty store may take the place of a deleted one, as on a node that joins its cluster again. */
    readonly allowsNewStore: boolean
  }
}

/** Opens a SQLite database for the scope; the file is made where it is not. */
export type OpenSqlite = (filename: string) => Layer.Layer<SqlClient.SqlClient>

/** `checkPagesFirst` runs before the file is opened. It succeeds with true if it has checked the pages. */
const open = (
  options: SqliteRaftStoreOptions,
  openSqlite: OpenSqlite,
  checkPagesFirst: Effect.Effect<boolean, RaftStoreError | DiskError, Disk>
): Effect.Effect<RaftStoreService, RaftStoreError, Disk | Scope.Scope> => {
  const { filename, outerWitness } = options
  const clientOf = (path: string) => Effect.map(Layer.build(openSqlite(path)), Context.get(SqlClient.SqlClient))
  return guarded(
    "opening",
    filename,
    Effect.gen(function* () {
      if (outerWitness?.allowsNewStore === false) yield* refuseIfDeleted(filename, outerWitness.path)
      yield* makeIfMissing(filename, clientOf)
      const arePagesChecked = yield* checkPagesFirst
      const database = withBallast(yield* connect(yield* clientOf(filename)), options.ballast)
      yield* checkTables(database)
      if (!arePagesChecked) yield* checkPages(database)
      const content = yield* readContent(database)
      const wal = yield* openLog(filename)
      const witness = yield* openWitness(filename, content, outerWitness?.path)
      const served = serve(options, { database, content, wal, witness })
      const present = Stream.fromEffectDrain(guarded("checking", filename, checkPresent(yield* Disk, filename)))
      return { ...served, scrub: Stream.concat(present, served.scrub ?? Stream.empty) }
    })
  )
}

/** A store whose database is opened by `openSqlite`, on the given disk. */
export const make = (
  options: SqliteRaftStoreOptions,
  openSqlite: OpenSqlite
): Effect.Effect<RaftStoreService, RaftStoreError, Disk | Scope.Scope> => open(options, openSqlite, Effect.succeed(false))

export const layerOver = (
  options: SqliteRaftStoreOptions,
  openSqlite: OpenSqlite
): Layer.Layer<RaftStore, RaftStoreError, Disk> => Layer.effect(RaftStore, make(options, openSqlite))

/** SQLite checks the pages of a smaller file in less time than a thread needs to start. */
const threadCheckBytesMin = 16 * 1024 * 1024

/** On this machine's disk. */
export const layer = (options: SqliteRaftStoreOptions): Layer.Layer<RaftStore, RaftStoreError> => {
  const { filename } = options
  const checkIfLarge = Effect.flatMap(bytesOf(filename), (bytes) =>
    bytes < threadCheckBytesMin ? Effect.succeed(false) : checkPagesInThread(filename)
  )
  const store = open(options, (path) => SqliteClient.layer({ filename: path }), checkIfLarge)
  return Layer.provide(Layer.effect(RaftStore, store), NodeDisk.layer)
}
