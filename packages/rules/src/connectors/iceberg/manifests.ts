/**
 * Manifests and manifest lists of Iceberg's format version 2. The field ids are those of the table specification.
 */
import type { ColumnMetrics, DataFile } from "@effectmq/schemas/rpc/IcebergRpcs"
import { type PartitionSpec, type SnapshotId, schemaOf, type Table } from "./core/Table.js"
import type { ManifestSize } from "./core/upkeep.js"
import { readAvro, writeAvro } from "./avroFile.js"

/** An entry of a manifest list. Its other fields are passed on unchanged. */
export interface ManifestFile extends ManifestSize {
  readonly manifest_path: string
  readonly partition_spec_id: number
}

export interface ManifestEntry {
  readonly status: number
  readonly snapshot_id: SnapshotId
  readonly sequence_number: number
  readonly data_file: {
    readonly file_path: string
    /** It has at most one value. `writeManifest` names it after the field of the spec. */
    readonly partition: Readonly<Record<string, number | null>>
    readonly record_count: number
  }
}

/** The snapshot that is being written. */
export interface NewSnapshot {
  readonly id: number
  readonly sequence: number
  readonly parentId: SnapshotId | undefined
}

const status = { existing: 0, added: 1 }

const required = (id: number, name: string, type: unknown) => ({ name, type, "field-id": id })
const optional = (id: number, name: string, type: unknown) => ({ ...required(id, name, ["null", type]), default: null })
const record = (name: string, fields: ReadonlyArray<object>) => ({ type: "record", name, fields })

const byColumn = (id: number, name: string, keyId: number, valueType: string) => {
  const items = record(`k${keyId}_v${keyId + 1}`, [required(keyId, "key", "int"), required(keyId + 1, "value", valueType)])
  return optional(id, name, { type: "array", logicalType: "map", items })
}

/** Escapes what Avro does not allow in a name, as Iceberg's own writers do. */
const avroNameOf = (name: string): string =>
  name.replace(/^\d/, "_$&").replace(/\W/g, (character) => `_x${character.charCodeAt(0).toString(16).toUpperCase()}`)

const entrySchemaOf = (spec: PartitionSpec): string => {
  const partition = spec.fields.map((field) =>
    optional(field["field-id"], avroNameOf(field.name), field.transform === "day" ? { type: "int", logicalType: "date" } : "int")
  )
  const dataFile = record("r2", [
    required(134, "content", "int"),
    required(100, "file_path", "string"),
    required(101, "file_format", "string"),
    required(102, "partition", record("r102", partition)),
    required(103, "record_count", "long"),
    required(104, "file_size_in_bytes", "long"),
    byColumn(109, "value_counts", 119, "long"),
    byColumn(110, "null_value_counts", 121, "long"),
    byColumn(137, "nan_value_counts", 138, "long"),
    byColumn(125, "lower_bounds", 126, "bytes"),
    byColumn(128, "upper_bounds", 129, "bytes")
  ])
  const fields = [
    required(0, "status", "int"),
    optional(1, "snapshot_id", "long"),
    optional(3, "sequence_number", "long"),
    optional(4, "file_sequence_number", "long"),
    required(2, "data_file", dataFile)
  ]
  return JSON.stringify(record("manifest_entry", fields))
}

const partitionSummary = record("r508", [
  required(509, "contains_null", "boolean"),
  optional(518, "contains_nan", "boolean"),
  optional(510, "lower_bound", "bytes"),
  optional(511, "upper_bound", "bytes")
])

const listFields = [
  required(500, "manifest_path", "string"),
  required(501, "manifest_length", "long"),
  required(502, "partition_spec_id", "int"),
  required(517, "content", "int"),
  required(515, "sequence_number", "long"),
  required(516, "min_sequence_number", "long"),
  required(503, "added_snapshot_id", "long"),
  required(504, "added_files_count", "int"),
  required(505, "existing_files_count", "int"),
  required(506, "deleted_files_count", "int"),
  required(512, "added_rows_count", "long"),
  required(513, "existing_rows_count", "long"),
  required(514, "deleted_rows_count", "long"),
  optional(507, "partitions", { type: "array", items: partitionSummary, "element-id": 508 }),
  optional(519, "key_metadata", "bytes")
]
const listSchema = JSON.stringify(record("manifest_file", listFields))
const listNamesById = new Map(listFields.map((field) => [field["field-id"], field.name]))

export const addedEntryOf = (
  { columns, path, period, rows, sizeBytes }: DataFile,
  { id, sequence }: NewSnapshot
): ManifestEntry => {
  const each = (pick: (column: ColumnMetrics) => unknown) =>
    columns.map((column) => ({ key: column.id, value: pick(column) })).filter(({ value }) => value !== undefined)
  const bytesOf = (base64: string | undefined) => (base64 === undefined ? undefined : Buffer.from(base64, "base64"))
  const file = {
    content: 0,
    file_path: path,
    file_format: "PARQUET",
    partition: { period },
    record_count: rows,
    file_size_in_bytes: sizeBytes,
    value_counts: each(() => rows),
    null_value_counts: each(({ nulls }) => nulls),
    nan_value_counts: each(({ nans }) => nans),
    lower_bounds: each(({ lower }) => bytesOf(lower)),
    upper_bounds: each(({ upper }) => bytesOf(upper))
  }
  const entry = {
    status: status.added,
    snapshot_id: id,
    sequence_number: sequence,
    file_sequence_number: sequence,
    data_file: file
  }
  return entry
}

/** The entries of manifests that this file has written, for a merged one. They keep their snapshots and sequence numbers. */
export async function* existingEntriesOf(manifests: ReadonlyArray<Buffer>): AsyncIterable<ManifestEntry> {
  for (const manifest of manifests) {
    for await (const entry of readAvro<ManifestEntry>(manifest).records) yield { ...entry, status: status.existing }
  }
}

const intBytes = (value: number): Buffer | null => {
  if (!Number.isFinite(value)) return null
  const bytes = Buffer.alloc(4)
  bytes.writeInt32LE(value)
  return bytes
}

/** Returns the manifest, and its entry for the manifest list. */
export const writeManifest = async (
  table: Table,
  spec: PartitionSpec,
  snapshot: NewSnapshot,
  path: string,
  entries: AsyncIterable<ManifestEntry> | Iterable<ManifestEntry>
): Promise<{ readonly bytes: Buffer; readonly manifest: ManifestFile }> => {
  const names = spec.fields.map(({ name }) => avroNameOf(name))
  const counts = { added_files_count: 0, added_rows_count: 0, existing_files_count: 0, existing_rows_count: 0 }
  let [least, greatest, hasNull, leastSequence] = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, false, snapshot.sequence]
  async function* counted() {
    for await (const entry of entries) {
      const kind = entry.status === status.added ? "added" : "existing"
      const [period = null] = Object.values(entry.data_file.partition)
      counts[`${kind}_files_count`]++
      counts[`${kind}_rows_count`] += entry.data_file.record_count
      leastSequence = Math.min(leastSequence, entry.sequence_number)
      if (period === null) hasNull = true
      else [least, greatest] = [Math.min(least, period), Math.max(greatest, period)]
      yield { ...entry, data_file: { ...entry.data_file, partition: Object.fromEntries(names.map((name) => [name, period])) } }
    }
  }
  const metadata = {
    schema: JSON.stringify(schemaOf(table)),
    "schema-id": String(table["current-schema-id"]),
    "partition-spec": JSON.stringify(spec.fields),
    "partition-spec-id": String(spec["spec-id"]),
    "format-version": "2",
    content: "data"
  }
  const bytes = await writeAvro(entrySchemaOf(spec), metadata, counted())
  const summary = { contains_null: hasNull, contains_nan: false, lower_bound: intBytes(least), upper_bound: intBytes(greatest) }
  const manifest = {
    ...counts,
    manifest_path: path,
    manifest_length: bytes.length,
    partition_spec_id: spec["spec-id"],
    content: 0,
    sequence_number: snapshot.sequence,
    min_sequence_number: leastSequence,
    added_snapshot_id: snapshot.id,
    deleted_files_count: 0,
    deleted_rows_count: 0,
    partitions: spec.fields.map(() => summary)
  }
  return { bytes, manifest }
}

export const writeManifestList = (
  { id, parentId, sequence }: NewSnapshot,
  manifests: ReadonlyArray<ManifestFile>
): Promise<Buffer> => {
  const ids = { "snapshot-id": String(id), "parent-snapshot-id": String(parentId ?? null), "sequence-number": String(sequence) }
  return writeAvro(listSchema, { ...ids, "format-version": "2" }, manifests)
}

/** Other engines name some fields differently, so they are found by their ids. A list of format version 1 lacks three of them. */
export const readManifestList = async (bytes: Buffer): Promise<ReadonlyArray<ManifestFile>> => {
  const { records, schema } = readAvro<Readonly<Record<string, unknown>>>(bytes)
  const { fields } = JSON.parse(schema) as { readonly fields: typeof listFields }
  const manifests: Array<ManifestFile> = []
  for await (const written of records) {
    const manifest: Record<string, unknown> = { content: 0, sequence_number: 0, min_sequence_number: 0 }
    for (const field of fields) manifest[listNamesById.get(field["field-id"]) ?? field.name] = written[field.name]
    manifests.push(manifest as unknown as ManifestFile)
  }
  return manifests
}
