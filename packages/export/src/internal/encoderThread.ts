/**
 * The worker thread that decodes records and encodes files. Only it loads the libraries for Parquet and Arrow.
 */
import { parentPort } from "node:worker_threads"
import { frameOf, withHeaderFrame } from "@effectmq/registry/Frame"
import { limits } from "@effectmq/registry/limits"
import type { ParsedSchema } from "@effectmq/registry/ParsedSchema"
import { parseSchema } from "@effectmq/registry/parseSchema"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { arrowSink } from "./arrowSink.js"
import { Columns, type Row, type Sink } from "./Columns.js"
import type { Answer, Called, OpenCall, WriteCall } from "./EncoderCalls.js"
import { jsonLinesSink } from "./jsonLinesSink.js"
import { parquetSink } from "./parquetSink.js"

const sinkByFormat = { parquet: parquetSink, arrow: arrowSink, jsonl: jsonLinesSink }
const nothing = new Uint8Array(0)
const foreign = new Error("the payload is not of this subject")

/** Cells of one row group: a wide schema of small records gets more groups, not more memory. */
const cellsMax = 1_000_000

class File {
  readonly sink: Sink
  private readonly columns: Columns
  private readonly own: ParsedSchema | undefined
  private readonly named = new Map<number | string, ParsedSchema>()

  constructor(private readonly opened: OpenCall) {
    this.own = opened.schema && parseSchema(opened.schema)
    this.columns = new Columns(this.own?.shape())
    this.sink = sinkByFormat[opened.format](this.columns.all)
  }

  write({ batch, offsets, partitions, schemas }: WriteCall): Uint8Array {
    for (const [name, source] of schemas) this.named.set(name, parseSchema(source))
    const cursor = new RecordCursor(batch)
    const parts: Array<Uint8Array> = []
    const rows: Array<Row> = []
    for (let at = 0; cursor.next(); at++) {
      const { key, timestampMs, value } = cursor
      const headers = cursor.headers()
      const record = { partition: partitions[at], offset: offsets[at], timestampMs, key, value, headers }
      rows.push(this.columns.rowOf(record, (bytes) => this.decode(withHeaderFrame(bytes, headers))))
      if (rows.length * this.columns.cellCount >= cellsMax || at === offsets.length - 1)
        parts.push(this.sink.write(rows.splice(0)))
    }
    return parts.length === 1 ? parts[0] : Buffer.concat(parts)
  }

  private decode(payload: Buffer): unknown {
    const { framing } = this.opened
    const frame = framing === "bare" ? undefined : frameOf(payload)
    const schema = frame === undefined ? this.own : this.named.get(frame.schema)
    if (schema === undefined || payload.length > limits.payloadBytesMax) throw foreign
    if (frame === undefined && schema.type === "AVRO" && framing !== "bare") throw foreign
    // The columns are those of a file's first message.
    if (frame !== undefined && schema.type === "PROTOBUF" && payload[frame.start] !== 0) throw foreign
    return schema.decode(payload, frame?.start ?? 0, frame !== undefined)
  }
}

const files = new Map<number, File>()

const bytesOf = ({ call, file }: Called): Uint8Array => {
  if (call.call === "open") files.set(file, new File(call))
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
