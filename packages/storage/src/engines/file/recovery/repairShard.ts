/**
 * Replaces a damaged segment with the same offsets from a sound copy, while the shard is in use.
 *
 * Replicas compact independently, so a part of one replica's compacted shard does not fit the rest of another's: a value could outlive the
 * tombstone that deleted it. All segments of a compacted shard are therefore replaced together.
 */
import { batchBaseOffset, batchEndOffset, batchRecordCount, validateBatch } from "@effectmq/schemas/record/RecordBatch"
import { compacts } from "../../../Shard.js"
import type { SoundCopy } from "../../../ports/ShardDamage.js"
import { definiteError } from "../../../WriteOutcome.js"
import type { FileLog } from "../FileLog.js"
import type { FileShard } from "../FileShard.js"

/** Repairs the shard's oldest damaged segment. Returns false if the shard changed meanwhile, or had no damage. */
export const repairShard = (log: FileLog, shard: FileShard, copy: SoundCopy): Promise<boolean> =>
  log.inCleaningTurn(async () => {
    if (log.wal.error !== undefined) throw log.wal.error
    const damaged = shard.segments.find((segment) => log.tables.damaged.has(segment))
    if (damaged === undefined) return false
    const isCompacted = compacts(shard.options.cleanup) || shard.cleanEnd > 0
    const replaced = isCompacted ? [...shard.segments] : [damaged]
    const last = replaced[replaced.length - 1]
    if (!last.sealed) await log.sealDurably(last)
    const to = last.endOffset
    async function* checked(): AsyncGenerator<Uint8Array> {
      let next = replaced[0].baseOffset
      const from = Math.max(next, shard.start)
      for await (const batch of copy({ from, to, isCompacted })) {
        const isInside = batchBaseOffset(batch) >= next && batchEndOffset(batch) <= to
        // A replica that was copied fills gaps with empty batches, which need not end where this replica's segments do.
        if (!isInside && batchRecordCount(batch) === 0) continue
        if (!isInside || validateBatch(batch, 0, batch.length, "stored") !== undefined)
          throw definiteError({
            reason: "malformed",
            message: `the copy's batch after offset ${next} does not fit this shard`
          })
        next = batchEndOffset(batch)
        yield shard.options.cipher?.encrypt(batch) ?? batch
      }
    }
    await log.compaction.replace(shard, replaced, checked())
    return damaged.dropped
  })
