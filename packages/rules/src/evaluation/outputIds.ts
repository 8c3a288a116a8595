/**
 * The source ids of the outputs of a rule for a stored record. They must stay the same between releases.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import { type SourceId, sequenceOfIds, sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import type { Batch, LogRecord } from "../Connector.js"
import { digestOf } from "../definitions/jobIdentity.js"

/** The key tells the outputs of one record apart. */
export type OutputIds = (outputKey: string) => SourceId

/** The run of a rule is secret, so a second site gets this name for it. */
export const sharedRunOf = (run: string): string => digestOf("outputs", run)

export const outputIdsIn = (batch: Batch, run: string): ((record: LogRecord) => OutputIds) => {
  const { logId, name, run: sharedRun = sharedRunOf(run), sharedIdsFrom = Number.POSITIVE_INFINITY } = batch
  const log = `${logId}/${name}/${batch.partition}`
  const idAt = sequenceOfIds("rule", sharedRun, log)
  return ({ key, offset, timestampMs, value }) => {
    // An offset is used again if its record was lost, for example by a restore.
    const record = `${offset}/${timestampMs}/${value === undefined ? "" : crc32c(value)}`
    if (offset < sharedIdsFrom) return (outputKey) => sourceIdOf("rule", `${run}/${log}/${record}`, outputKey)
    // After a failback, one `logId` can cover the records of both sites, which may differ only in their keys.
    const keyChecksum = key === undefined ? "" : String(crc32c(key))
    return (outputKey) => idAt(offset, record, keyChecksum, outputKey)
  }
}
