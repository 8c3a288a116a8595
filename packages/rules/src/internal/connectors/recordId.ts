/**
 * The ids by which a webhook's target recognises records that are sent again.
 *
 * Invariant: a record keeps its id, and another record at the same offset has another id. The log's id ensures that after a fork. The checksum
 * ensures it after a rollback of the data directory, which the broker cannot notice.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import type { Batch, LogRecord } from "../Connector.js"

const checksumOf = ({ key, offset, timestampMs, value }: LogRecord): string => {
  let checksum = 0
  for (const bytes of [Buffer.from(`${offset} ${timestampMs} ${key?.length} ${value?.length}`), key, value]) {
    if (bytes !== undefined) checksum = crc32c(bytes, 0, bytes.length, checksum)
  }
  return String(checksum).padStart(10, "0")
}

/**
 * Names one record, or the records of one request by the first of them. Only the last record is in the checksum: a rollback replaces the end
 * of a log, while compaction can remove the records in between before the request is repeated.
 */
export const recordId = (run: string, { checksumsFrom, logId, partition }: Batch, records: ReadonlyArray<LogRecord>): string => {
  const last = records[records.length - 1]
  const hasChecksum = checksumsFrom !== undefined && last.offset >= checksumsFrom
  return `${run}-${logId}${hasChecksum ? checksumOf(last) : ""}-${partition}-${records[0].offset}`
}
