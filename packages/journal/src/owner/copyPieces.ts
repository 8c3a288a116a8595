/**
 * What another replica lacks of a set of shards, as entries with index 0.
 */
import { encodeEntry, type Operation } from "@effectmq/schemas/journal/JournalEntry"
import type { ShardState } from "@effectmq/schemas/journal/JournalMessage"
import { batchBaseOffset, batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { denseBatches } from "@effectmq/storage/batches/denseBatches"
import { compacts, type Shard, type ShardOptions } from "@effectmq/storage/Shard"
import { OffsetOutOfRange } from "@effectmq/storage/StorageError"
import { asStorageError, type Run, toJson } from "../storageCalls.js"
import { ShardDamaged, type ShardSet } from "../replica/ShardSet.js"

const pieceBytes = 2 * 1024 * 1024
/** A piece is encoded and parsed in one turn, and even a shard that lacks no record adds its trim. */
const pieceOperations = 4096

/** Empty if the shard was trimmed during the read. */
const readFrom = async (shard: Shard, offset: number, end: number, run: Run): Promise<ReadonlyArray<Buffer>> => {
  const from = Math.max(offset, shard.startOffset())
  if (from >= end) return denseBatches([], offset, end)
  try {
    const { batches, nextOffset } = await run(shard.read(from, { bytesMax: pieceBytes }))
    return denseBatches(
      batches.filter((batch) => batchBaseOffset(batch) < end),
      offset,
      Math.min(nextOffset, end)
    )
  } catch (error) {
    if (error instanceof OffsetOutOfRange && shard.startOffset() > from) return []
    throw error
  }
}

/** From `ends` up to where `states` say. The shards are in use meanwhile, and may be trimmed or removed. */
export async function* copyPieces(
  set: ShardSet,
  states: ReadonlyArray<ShardState<ShardOptions>>,
  ends: ReadonlyArray<number>,
  run: Run,
  pastCompacted: () => void
): AsyncGenerator<Buffer> {
  const operations: Array<Operation> = []
  const steps = new Steps("journal.copy-pieces")
  let bytes = 0
  for (const [at, { born, end, key, options }] of states.entries()) {
    if (steps.isDue()) await steps.pause()
    if (!compacts(options.cleanup)) pastCompacted()
    const shardNow = () => (set.held.get(key)?.born === born ? set.held.get(key)?.shard : undefined)
    let shard = shardNow()
    for (let offset = ends[at] ?? 0; shard !== undefined && offset < end; shard = shardNow()) {
      const batches = await readFrom(shard, offset, end, run).catch((error) => {
        if (shardNow() === undefined) return []
        throw asStorageError(error).reason === "corrupt" ? new ShardDamaged(key) : error
      })
      for (const payload of batches) {
        operations.push({ kind: "append", key, payload })
        bytes += payload.length
        offset = batchEndOffset(payload)
      }
      if (bytes < pieceBytes) continue
      yield encodeEntry(0, 0, operations.splice(0))
      bytes = 0
    }
    if (shard === undefined) operations.push({ kind: "remove", key, payload: toJson(null) })
    else if (shard.startOffset() > 0) operations.push({ kind: "trim", key, payload: toJson(shard.startOffset()) })
    if (operations.length < pieceOperations) continue
    yield encodeEntry(0, 0, operations.splice(0))
    bytes = 0
  }
  yield encodeEntry(0, 0, operations)
}
