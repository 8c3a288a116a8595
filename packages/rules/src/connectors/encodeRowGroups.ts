/**
 * How Parquet and Iceberg connectors cut their records into files and row groups.
 */
import type { ExportError, FileEncoder } from "@effectmq/export/FileEncoder"
import { decodedSizeOf } from "@effectmq/topics/TopicReader"
import { type Budget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import * as Effect from "effect/Effect"
import type { LogRecord } from "../Connector.js"

/** A batch is in memory three times: as records, as row groups and as a file. */
export const batchBytesMax = ({ of }: Budget): number => of.parquetFile.capped(32 * 1024 * 1024)

/** A row group is copied about eight times on its way through the encoder's thread. */
const rowGroupBytes = ({ of }: Budget): number => of.rowGroup.capped(8 * 1024 * 1024)

/** Returns the whole file. */
export const encodeRowGroups = (encoder: FileEncoder, records: ReadonlyArray<LogRecord>): Effect.Effect<Buffer, ExportError> =>
  Effect.gen(function* () {
    const budget = yield* MemoryBudget
    const parts: Array<Uint8Array> = []
    let [start, bytes] = [0, 0]
    for (const [at, record] of records.entries()) {
      bytes += decodedSizeOf(record)
      if (bytes < rowGroupBytes(budget) && at < records.length - 1) continue
      parts.push(yield* encoder.write(records.slice(start, at + 1)))
      start = at + 1
      bytes = 0
    }
    const file = Buffer.concat([...parts, yield* encoder.end])
    noteAllocated(file.length)
    return file
  })
