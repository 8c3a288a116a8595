/**
 * While the log refers to a batch, damage to the batch is damage to the log, which the scrub does not find and which stops a start. So the
 * catalog takes large batches over soon, even if the log is too quiet for a checkpoint.
 */
import type { FileShard } from "../FileShard.js"
import type { LargeBatches } from "../wal/LargeBatches.js"
import { isNoSpace } from "../../../disk/StorageFailure.js"

interface ReferringLog {
  readonly large: LargeBatches
  readonly shardsByNumber: ReadonlyMap<number, FileShard>
  flush(shard: FileShard): Promise<void>
}

export const storeReferenced = async (log: ReferringLog, saveCatalog: () => Promise<void>): Promise<void> => {
  const { shardNumbers } = log.large
  if (shardNumbers.length === 0) return
  for (const shard of shardNumbers.flatMap((number) => log.shardsByNumber.get(number) ?? [])) {
    // A journal is trimmed by its replica, so its entries need not be written a second time.
    if (shard.options.syncsAlone === true) continue
    // The catalog is saved on a full disk too, because it may release the files of other shards.
    await log.flush(shard).catch((error) => (isNoSpace(error) ? undefined : Promise.reject(error)))
  }
  await saveCatalog()
}
