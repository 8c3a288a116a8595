/**
 * The ids by which a webhook's target recognises records that are sent again.
 *
 * Invariant: a record keeps its id, and another record at the same offset has another id. The log's id ensures that after a fork. The checksum
 * ensures it after a rollback of the data directory, which the broker cannot notice.
 */
import { checksumOf } from "../../positions/core/Evidence.js"
import type { Batch, LogRecord } from "../../Connector.js"

/**
 * Names one record, or the records of one request by the first of them. Only the last record is in the checksum: a rollback replaces the end
 * of a log, while compaction can remove the records in between before the request is repeated.
 */
export const recordId = (run: string, { checksumsFrom, logId, partition }: Batch, records: ReadonlyArray<LogRecord>): string => {
  const last = records[records.length - 1]
  const checksum = checksumsFrom !== undefined && last.offset >= checksumsFrom ? String(checksumOf(last)).padStart(10, "0") : ""
  return `${run}-${logId}${checksum}-${partition}-${records[0].offset}`
}
