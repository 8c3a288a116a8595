/**
 * The ids by which a webhook's target recognises records that are sent again.
 *
 * Invariant: a record keeps its id, and another record at the same offset has another id. The log's id ensures that after a fork. The checksum
 * ensures it after a rollback of the data directory, which the broker cannot notice.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import type { Batch, LogRecord } from "../Connector.js"

const checksumOf = (records: ReadonlyArray<LogRecord>): string => {
  let checksum = 0
  for (const { key, offset, timestampMs, value } of records) {
    for (const bytes of [Buffer.from(`${offset} ${timestampMs} ${key?.length} ${value?.length}`), key, value]) {
      if (bytes !== undefined) checksum = crc32c(bytes, 0, bytes.length, checksum)
    }
  }
  return String(checksum).padStart(10, "0")
}

/** Names one record, or the records of one request by the first of them. */
export const recordId = (run: string, { checksumsFrom, logId, partition }: Batch, records: ReadonlyArray<LogRecord>): string => {
  const hasChecksum = checksumsFrom !== undefined && records[records.length - 1].offset >= checksumsFrom
  return `${run}-${logId}${hasChecksum ? checksumOf(records) : ""}-${partition}-${records[0].offset}`
}
