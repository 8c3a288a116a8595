/**
 * The maximum decompressed size of a produced batch. A reader needs two or three times as much to decompress it again, so a small node accepts
 * less. Batches that are already stored are read up to `unpackedBytesMax` on every node.
 */
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { unpackedBytesMax } from "@effectmq/storage/DecompressBatch"

export const producedBytesMax = ({ of }: Budget): number => of.producedBatch.capped(unpackedBytesMax)
