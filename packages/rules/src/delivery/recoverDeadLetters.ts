/**
 * After a takeover, stores the dead letters that the other site has written and the mirror may not have copied. They have the same source ids
 * at both sites, so their topic leaves out those that it has.
 */
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import { type LogRecord, type Outage, refusedAtOtherSite, type Sink } from "../Connector.js"
import { type BatchReader, deliverBatch } from "./deliverBatch.js"
import type { Job } from "../jobs/Job.js"
import type { ReaderPosition } from "../positions/ReaderPosition.js"

interface RecoveredLog extends Omit<BatchReader, "pass"> {
  startOffset(): number
  read(from: number): Effect.Effect<{ readonly records: ReadonlyArray<LogRecord>; readonly until: number }, Outage, ShardEngines>
}

const refuseAll: Sink["send"] = ({ records }, outcomes) =>
  Effect.sync(() => {
    for (const record of records) outcomes.refused(record, refusedAtOtherSite)
    return undefined
  })

export const recoverDeadLetters = (
  job: Job,
  sink: Sink,
  position: ReaderPosition,
  log: RecoveredLog
): Effect.Effect<void, Outage, ShardEngines> =>
  Effect.gen(function* () {
    if (sink.refusedOffsets === undefined) return position.settleRefusals()
    const refusing: Sink = { recordsMax: sink.recordsMax, bytesMax: sink.bytesMax, send: refuseAll }
    for (const { place, ...range } of position.uncopiedRefusals) {
      const missing = new Set(yield* sink.refusedOffsets(place, range.from, range.until))
      let readUntil = 0
      for (const from of missing) {
        if (from < Math.max(readUntil, log.startOffset())) continue
        const read = yield* log.read(from)
        const records = read.records.filter(({ offset }) => missing.delete(offset))
        yield* deliverBatch(job, refusing, { ...place, from, records }, { ...log, pass: () => {} })
        readUntil = read.until
      }
      if (missing.size > 0)
        job.note(
          `${missing.size} dead letters of the other site may be missing: partition ${place.partition} of ${place.name} no longer has their records`
        )
    }
    position.settleRefusals()
  })
