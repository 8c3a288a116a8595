/**
 * Encodes records as one file, piece by piece, in a worker thread. The same records and schema give the same bytes.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { frameOf, schemaIdHeader, withHeaderFrame } from "@effectmq/registry/payloads/Frame"
import type { SchemaSource } from "@effectmq/registry/ParsedSchema"
import { SchemaCodecs } from "@effectmq/registry/SchemaCodecs"
import type { ExportFormat } from "@effectmq/schemas/admin/Export"
import {
  bindingName,
  type Framing,
  type SchemaBinding,
  schemaBindings,
  storedSchemas,
  subjects
} from "@effectmq/schemas/metadata/Registry"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { lastHeaderValue } from "@effectmq/schemas/record/RecordHeaders"
import type { ColumnMetrics, DataFile } from "@effectmq/schemas/rpc/IcebergRpcs"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { ExportRecord } from "./ExportRecord.js"
import type { IcebergField } from "./IcebergField.js"
import type { EncoderCall, FileSchema, OpenCall } from "./EncoderCalls.js"
import { EncoderWorker } from "./EncoderWorker.js"

export class ExportError extends Data.TaggedError("ExportError")<{ readonly message: string }> {}

export interface ColumnOptions {
  readonly tenant: string
  /** Without `subject`, the columns come from the subject that is bound to this topic or to its filter, else from `<topic>-value`. */
  readonly topic?: string | undefined
  readonly subject?: string | undefined
  /** Default: the binding's, else the latest. 0: no columns from a schema. */
  readonly version?: number | undefined
}

export interface FileOptions extends ColumnOptions {
  readonly format: ExportFormat
  /** Lower-case names that no column may have, such as those of partition folders. Such a field gets an underscore appended. */
  readonly reservedNames?: ReadonlyArray<string> | undefined
  /** Gives the columns the types that release 0.6.0 gave them, where a decimal is bytes and a time of day is an integer. */
  readonly keepsBaseTypes?: boolean | undefined
  /** A write fails once the footer of a Parquet file, which stays in memory until the end, exceeds this size. */
  readonly footerBytesMax?: number | undefined
}

export interface FileEncoder {
  /** Answers the bytes to append. The records are in memory at once, and usually become one row group: give a few MiB. */
  write(records: ReadonlyArray<ExportRecord>): Effect.Effect<Uint8Array, ExportError>
  /** Answers the last bytes. */
  readonly end: Effect.Effect<Uint8Array, ExportError>
}

export interface ColumnSchema {
  readonly subject: string
  readonly version: number
  readonly id: number
  readonly framing: Framing | undefined
  /** The topic's binding, if it is to this subject. */
  readonly binding?: SchemaBinding | undefined
}

/** undefined: the records have no known schema. Fails where a subject or version was asked for and is not there. */
export const columnSchema = (image: Image, options: ColumnOptions): Effect.Effect<ColumnSchema | undefined, ExportError> => {
  const { tenant, topic } = options
  const boundTo = (target: "topic" | "filter", name: string | undefined) =>
    name === undefined ? undefined : Definitions.get(image, schemaBindings, tenant, bindingName({ target, name }))?.value
  const ofTopic = boundTo("topic", topic) ?? boundTo("filter", topicOf(image, tenant, topic ?? "")?.mqttFilter)
  const subject = options.subject ?? ofTopic?.subject ?? `${topic}-value`
  const binding = ofTopic?.subject === subject ? ofTopic : undefined
  const version = options.version ?? binding?.version
  const found = Definitions.get(image, subjects, tenant, subject)?.value.versions.findLast((one) =>
    version === undefined ? one.deleted !== true : one.version === version
  )
  if (found !== undefined)
    return Effect.succeed({ subject, version: found.version, id: found.id, framing: binding?.framing, binding })
  if (version === 0 || (options.subject === undefined && version === undefined)) return Effect.succeed(undefined)
  return Effect.fail(
    new ExportError({ message: `there is no subject ${subject}${version === undefined ? "" : `, version ${version}`}` })
  )
}

const asBuffer = (bytes: Uint8Array): Buffer =>
  Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

/** The most recent versions that are tried on a payload without a schema id. */
const otherVersionsMax = 32

const fileSchemaOf = (image: Image, codecs: SchemaCodecs, tenant: string, columns: ColumnSchema): FileSchema => {
  const { binding, framing, id, subject } = columns
  const sourceOf = (schema: number) => codecs.source(tenant, schema) as SchemaSource
  const versions = Definitions.get(image, subjects, tenant, subject)?.value.versions ?? []
  const bound =
    binding &&
    versions.findLast((one) => (binding.version === undefined ? one.deleted !== true : one.version === binding.version))
  const assumedId = bound?.id ?? id
  const source = sourceOf(id)
  const mayBeBare = source.type !== "JSON" && (framing === "bare" || source.type === "PROTOBUF")
  const otherIds = mayBeBare ? versions.map((one) => one.id).filter((other) => other !== assumedId) : []
  return {
    columns: source,
    bound: assumedId === id ? undefined : sourceOf(assumedId),
    isPinned: binding?.version !== undefined,
    others: otherIds.slice(-otherVersionsMax).map(sourceOf),
    framing,
    message: binding?.message
  }
}

const threadCalls = Effect.gen(function* () {
  const file = yield* Effect.acquireRelease(Effect.sync(EncoderWorker.openFile), ({ close }) => Effect.sync(close))
  return (make: () => EncoderCall) =>
    Effect.flatMap(
      Effect.promise(() => file.call(make())),
      (answer) => ("bytes" in answer ? Effect.succeed(answer.bytes) : Effect.fail(new ExportError({ message: answer.error })))
    )
})

const open = (options: Omit<FileOptions, "format"> & Pick<OpenCall, "format">) =>
  Effect.gen(function* () {
    const { footerBytesMax, format, keepsBaseTypes = false, reservedNames = [], tenant } = options
    const metadata = yield* Metadata
    const codecs = SchemaCodecs.of(metadata)
    const columns = yield* columnSchema(metadata.image(), options)
    const schema = columns && fileSchemaOf(metadata.image(), codecs, tenant, columns)
    const call = yield* threadCalls
    yield* call(() => ({ call: "open", format, schema, reservedNames, keepsBaseTypes, footerBytesMax }))

    /** The subject's versions by id and by guid, less those that the thread has. */
    const unsent = new Set<number | string>()
    for (const { id } of (columns && Definitions.get(metadata.image(), subjects, tenant, columns.subject)?.value.versions) ??
      []) {
      unsent.add(id).add(Definitions.get(metadata.image(), storedSchemas, tenant, String(id))?.value.guid ?? id)
    }

    const packed = (records: ReadonlyArray<ExportRecord>): EncoderCall => {
      const builder = new RecordBatchBuilder()
      const schemas: Array<readonly [number | string, SchemaSource]> = []
      for (const record of records) {
        const { encodedHeaders, key, value } = record
        const headers =
          encodedHeaders === undefined
            ? (record.headers ?? [])
            : [{ name: schemaIdHeader, value: lastHeaderValue(encodedHeaders, schemaIdHeader) }]
        builder.append(0, key, value, encodedHeaders ?? headers)
        const named = value && unsent.size > 0 ? frameOf(withHeaderFrame(asBuffer(value), headers))?.schema : undefined
        const source = named !== undefined && unsent.delete(named) ? codecs.source(tenant, named) : undefined
        if (named !== undefined && source !== undefined) schemas.push([named, source])
      }
      const batch = builder.finish()
      // The thread gets a copy, and answers with about as many bytes.
      noteAllocated(3 * batch.length)
      const partitions = Int32Array.from(records, ({ partition }) => partition)
      return {
        call: "write",
        batch,
        partitions,
        offsets: Float64Array.from(records, ({ offset }) => offset),
        timestampsMs: Float64Array.from(records, ({ timestampMs }) => timestampMs),
        schemas
      }
    }

    const encoder: FileEncoder = {
      write: (records) => (records.length === 0 ? Effect.succeed(new Uint8Array(0)) : call(() => packed(records))),
      end: call(() => ({ call: "end" }))
    }
    return { call, encoder }
  })

export const make = (options: FileOptions): Effect.Effect<FileEncoder, ExportError, Metadata | Scope> =>
  Effect.map(open(options), ({ encoder }) => encoder)

export interface IcebergEncoder extends FileEncoder {
  readonly fields: ReadonlyArray<IcebergField>
  /** Must precede `write`. `ids` has the table's id for each field and list element, depth first. */
  identify(ids: ReadonlyArray<number>): Effect.Effect<void, ExportError>
  /** Of the records that were written. */
  readonly metrics: Effect.Effect<ReadonlyArray<ColumnMetrics>, ExportError>
}

/** Encodes a data file of an Iceberg table. */
export const makeIceberg = (options: ColumnOptions): Effect.Effect<IcebergEncoder, ExportError, Metadata | Scope> =>
  Effect.gen(function* () {
    const { call, encoder } = yield* open({ ...options, format: "iceberg" })
    const ask = <A>(name: "fields" | "metrics") =>
      Effect.map(
        call(() => ({ call: name })),
        (bytes) => JSON.parse(asBuffer(bytes).toString()) as ReadonlyArray<A>
      )
    return {
      ...encoder,
      fields: yield* ask<IcebergField>("fields"),
      identify: (ids) => Effect.asVoid(call(() => ({ call: "identify", ids }))),
      metrics: ask<ColumnMetrics>("metrics")
    }
  })

export interface IcebergFile extends Pick<DataFile, "columns" | "rows"> {
  readonly bytes: Uint8Array
}

/** Joins one or more files of `makeIceberg` that have the same fields and ids. */
export const joinIceberg = (files: ReadonlyArray<IcebergFile>): Effect.Effect<IcebergFile, ExportError> =>
  Effect.gen(function* () {
    if (files.length === 1) return files[0]
    const call = yield* threadCalls
    const bytes = yield* call(() => ({ call: "join", files: files.map((file) => file.bytes) }))
    const metrics = yield* call(() => ({
      call: "joinMetrics",
      sample: files[0].bytes,
      files: files.map(({ columns, rows }) => ({ columns, rows }))
    }))
    return { bytes, rows: files.reduce((sum, { rows }) => sum + rows, 0), columns: JSON.parse(asBuffer(metrics).toString()) }
  }).pipe(Effect.scoped)
