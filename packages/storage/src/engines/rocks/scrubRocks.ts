/**
 * Reads the whole database, which makes RocksDB verify the checksum of every block. Each step has an iterator of its own, because a long-lived one
 * keeps replaced files on the disk.
 */
import { inThreadPool } from "@effectmq/runtime/scheduler/ThreadPool"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import type { StorageError } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { isDamageText, type Rocks } from "./RocksDatabase.js"

const stepBytes = 512 * 1024
const stepRows = 1000

const step = async (database: Rocks, from: Buffer): Promise<readonly [bytes: number, next: Buffer] | undefined> => {
  const iterator = database.iterator({ gte: from, lt: Buffer.of(0xff), highWaterMarkBytes: stepBytes })
  try {
    const rows = await inThreadPool("read", () => iterator.nextv(stepRows))
    const bytes = rows.reduce((sum, [key, value]) => sum + key.length + value.length, 0)
    const last = rows.at(-1)
    return last && [bytes, Buffer.concat([last[0], Buffer.of(0)])]
  } finally {
    await iterator.close()
  }
}

export const scrubRocks = (database: Rocks, directory: string): Stream.Stream<number, StorageError> => {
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
