/**
 * Verifies the rows of an open Raft store in small steps, so that damage is found while the node still has its metadata in memory.
 */
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import type { RaftStoreError } from "../../RaftStore.js"
import type { Database } from "./SqliteFile.js"
import { readChunk, readPage } from "./StoreContent.js"
import { guarded, refuse } from "./StoreFailure.js"
import { decodeWrite } from "./WriteRecord.js"

export interface ScrubbedStore {
  readonly database: Database
  readonly filename: string
  /** Where the store's checksums begin. */
  readonly start: number
  /** The rows that count now. They can change between two steps. */
  current(): { readonly firstSlot: number; readonly lastSlot: number; readonly snapshotId: number; readonly chunks: number }
  /** Runs a step while nothing is written. */
  exclusively<A, E>(step: Effect.Effect<A, E>): Effect.Effect<A, E>
}

export const scrubStore = ({
  current,
  database,
  exclusively,
  filename,
  start
}: ScrubbedStore): Stream.Stream<number, RaftStoreError> => {
  const writesFrom = (from: number) =>
    Effect.gen(function* () {
      const { firstSlot, lastSlot } = current()
      const first = Math.max(from, firstSlot)
      if (first > lastSlot) return undefined
      const rows = yield* readPage(database, first)
      const last = first + Math.max(rows.length, 1) - 1
      if (rows.at(-1)?.slot !== last || rows.some(({ content }) => typeof decodeWrite(content, start) === "string"))
        return yield* refuse("damaged", `one of the writes ${first} to ${last} is missing or does not match its checksum`)
      return [rows.reduce((bytes, { content }) => bytes + content.length, 0), last + 1] as const
    })
  const chunkAt = (chunk: number) =>
    Effect.gen(function* () {
      const { chunks, snapshotId } = current()
      return chunk >= chunks ? undefined : ([(yield* readChunk(database, start, snapshotId, chunk)).length, chunk + 1] as const)
    })
  const run = <A>(step: Parameters<typeof guarded<A, never>>[2]) => exclusively(guarded("checking", filename, step))
  // SQLite would answer from its own cache of pages.
  return Stream.fromEffectDrain(run(database.rows("PRAGMA shrink_memory"))).pipe(
    Stream.concat(Stream.unfold(0, (slot) => run(writesFrom(slot)))),
    Stream.concat(Stream.unfold(0, (chunk) => run(chunkAt(chunk))))
  )
}
