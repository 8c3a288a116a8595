/**
 * Reads one piece of a shard for a repair. Shards hold only committed records, so any replica of the same shard is a valid source, even one
 * that is behind or is being copied.
 */
import type { RepairRequest } from "@effectmq/schemas/journal/RepairMessage"
import type { ReadResult } from "@effectmq/storage/Shard"
import type { Replica } from "../replica/Replica.js"

export interface RepairPiece extends ReadResult {
  readonly startOffset: number
}

const pieceBytes = 2 * 1024 * 1024

export const readForRepair = async (replica: Replica, { born, key, lineage, offset }: RepairRequest): Promise<RepairPiece> => {
  await replica.loaded()
  await replica.shards.openings.open(key)
  const shardNow = () => {
    const held = replica.shards.held.get(key)
    return replica.position.lineage === lineage && born >= 0 && held?.born === born ? held.shard : undefined
  }
  const shard = shardNow()
  if (shard === undefined) throw new Error("it does not have this shard")
  const startOffset = shard.startOffset()
  if (startOffset > offset) return { startOffset, nextOffset: offset, batches: [] }
  if (shard.committedOffset() <= offset) throw new Error(`its copy ends at offset ${shard.committedOffset()}`)
  const result = await replica.options.run(shard.read(offset, { bytesMax: pieceBytes }))
  if (shardNow() === undefined) throw new Error("its copy was removed during the read")
  return { ...result, startOffset }
}
