/**
 * The worker thread that decodes records and encodes files. Only it loads the libraries for Parquet and Arrow.
 */
import { getHeapStatistics } from "node:v8"
import { parentPort, workerData } from "node:worker_threads"
import { DecodingRoom, valueBytes } from "@effectmq/runtime/memory/DecodingRoom"
import { type Collector, exposeCollector } from "@effectmq/runtime/memory/exposeCollector"
import type { ExportFormat } from "@effectmq/schemas/admin/Export"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { threadShares, setThreadShares } from "@effectmq/runtime/memory/threadShares"
import { arrowSink } from "./arrowSink.js"
import { Columns, type Row, type Sink } from "./Columns.js"
import { columnTypeOf } from "./ColumnType.js"
import type { Answer, Called, OpenCall, WriteCall } from "./EncoderCalls.js"
import { IcebergSink, icebergReservedNames } from "./IcebergSink.js"
import { joinMetrics, joinParquet } from "./joinParquet.js"
import { jsonLinesSink } from "./jsonLinesSink.js"
import { parquetSink } from "./parquetSink.js"
import { ValueReader } from "./ValueReader.js"

setThreadShares(workerData)

const sinkByFormat: Record<ExportFormat, typeof parquetSink> = { parquet: parquetSink, arrow: arrowSink, jsonl: jsonLinesSink }
const nothing = new Uint8Array(0)

/** Cells of one row group: a wide schema of small records gets more groups, not more memory. */
const cellsMax = Math.min(1_000_000, Math.floor(threadShares.decoding / valueBytes.object))

let collect: Collector | undefined
let collectedBytes = 0

/** The main thread cannot collect this thread's garbage, and V8 would let it grow to several times the live data. */
const collectIfGrown = (): void => {
  const heldBytes = ({ external_memory, used_heap_size } = getHeapStatistics()) => used_heap_size + external_memory
  if (heldBytes() - collectedBytes < threadShares.decoding) return
  collect ??= exposeCollector()
  collect?.()
  // V8 counts dead buffers until the next collection begins.
  collect?.({ type: "minor" })
  collectedBytes = heldBytes()
}

class File {
  readonly sink: Sink
  private readonly columns: Columns
  private readonly values: ValueReader | undefined

  constructor({ footerBytesMax, format, keepsBaseTypes, reservedNames, schema }: OpenCall) {
    this.values = schema && new ValueReader(schema, keepsBaseTypes)
    const reserved = format === "iceberg" ? icebergReservedNames : reservedNames
    this.columns = new Columns(this.values && columnTypeOf(this.values.shape, keepsBaseTypes), reserved)
    this.sink = format === "iceberg" ? new IcebergSink(this.columns.all) : sinkByFormat[format](this.columns.all, footerBytesMax)
  }

  write({ batch, offsets, partitions, schemas, timestampsMs }: WriteCall): Uint8Array {
    for (const [name, source] of schemas) this.values?.add(name, source)
    const cursor = new RecordCursor(batch)
    const parts: Array<Uint8Array> = []
    const rows: Array<Row> = []
    let decodedBeforeBytes = DecodingRoom.totalBytes
    for (let at = 0; cursor.next(); at++) {
      const { key, value } = cursor
      const headers = cursor.headers()
      const record = { partition: partitions[at], offset: offsets[at], timestampMs: timestampsMs[at], key, value, headers }
      rows.push(this.columns.rowOf(record, value && this.values?.read(value, headers), this.sink))
      const hasManyValues = DecodingRoom.totalBytes - decodedBeforeBytes >= threadShares.decoding
      if (!hasManyValues && rows.length * this.columns.cellCount < cellsMax && at < offsets.length - 1) continue
      parts.push(this.sink.write(rows.splice(0)))
      decodedBeforeBytes = DecodingRoom.totalBytes
      collectIfGrown()
    }
    return parts.length === 1 ? parts[0] : Buffer.concat(parts)
  }
}

const files = new Map<number, File>()

const bytesOf = ({ call, file }: Called): Uint8Array => {
  const iceberg = () => (files.get(file) as File).sink as IcebergSink
  if (call.call === "fields") return Buffer.from(JSON.stringify(iceberg().fields))
  if (call.call === "metrics") return Buffer.from(JSON.stringify(iceberg().metrics()))
  if (call.call === "join") return joinParquet(call.files)
  if (call.call === "joinMetrics") return Buffer.from(JSON.stringify(joinMetrics(call.sample, call.files)))
  if (call.call === "identify") iceberg().identify(call.ids)
  else if (call.call === "open") files.set(file, new File(call))
  else if (call.call === "close") files.delete(file)
  else return call.call === "write" ? (files.get(file) as File).write(call) : (files.get(file) as File).sink.end()
  return nothing
}

parentPort?.on("message", (called: Called) => {
  let answer: Answer
  try {
    answer = { bytes: bytesOf(called) }
  } catch (error) {
    answer = { error: String(error) }
  }
  parentPort?.postMessage(answer)
})
