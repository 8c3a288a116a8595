/**
 * Reads the whole database, which makes RocksDB verify the checksum of every block. Each step has an iterator of its own, because a long-lived one
 * keeps replaced files on the disk.
 */
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import type { StorageError } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { isDamageText, type RocksReader } from "./RocksDatabase.js"
import { readStep } from "./RocksReads.js"

const step = async (database: RocksReader, from: Buffer): Promise<readonly [bytes: number, next: Buffer] | undefined> => {
  const { next, rows } = await readStep(database, from)
  return next && [rows.reduce((sum, [key, value]) => sum + key.length + value.length, 0), next]
}

export const scrubRocks = (database: RocksReader, directory: string): Stream.Stream<number, StorageError> => {
  const failure = (cause: unknown) => {
    const { message } = cause as Error
    return definiteError({
      reason: isDamageText(message) ? "corrupt" : "io",
      message: `reading the RocksDB database ${directory}: ${message}`,
      cause
    })
  }
  // The database must not be closed under a read.
  return Stream.unfold(Buffer.of(0), (from: Buffer) =>
    Effect.uninterruptible(Effect.tryPromise({ try: () => step(database, from), catch: failure }))
  )
}
