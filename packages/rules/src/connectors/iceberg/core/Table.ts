/**
 * The parts of an Iceberg table's metadata that the connector reads, named as in the table specification.
 */
import { nullAsDefault } from "@effectmq/schemas/json/fields"
import * as Schema from "effect/Schema"
import { fail } from "../../../core/Values.js"

const Int = Schema.Int
const optional = Schema.optional

/** Keeps the members that it does not name. A changed schema or reference must repeat them, and a manifest contains the whole schema. */
export const openStruct = <const Fields extends Schema.Struct.Fields>(fields: Fields) =>
  Schema.StructWithRest(Schema.Struct(fields), [Schema.Record(Schema.String, Schema.Unknown)])

export type FieldType =
  | string
  | { readonly type: "struct"; readonly fields: ReadonlyArray<Field> }
  | { readonly type: "list"; readonly "element-id": number; readonly element: FieldType; readonly "element-required": boolean }
  | { readonly type: "map" }

export interface Field {
  readonly id: number
  readonly name: string
  readonly required: boolean
  readonly type: FieldType
}

const FieldType: Schema.Codec<FieldType> = Schema.suspend(() =>
  Schema.Union([
    Schema.String,
    openStruct({ type: Schema.Literal("struct"), fields: Schema.Array(Field) }),
    openStruct({ type: Schema.Literal("list"), "element-id": Int, element: FieldType, "element-required": Schema.Boolean }),
    openStruct({ type: Schema.Literal("map") })
  ])
)

const Field: Schema.Codec<Field> = openStruct({ id: Int, name: Schema.String, required: Schema.Boolean, type: FieldType })

/** A number if that is exact, and otherwise a bigint. So equal ids are identical. */
const SnapshotId = Schema.Union([Int, Schema.BigInt])
export type SnapshotId = typeof SnapshotId.Type

const Texts = Schema.Record(Schema.String, Schema.String)

const Snapshot = Schema.Struct({
  "snapshot-id": SnapshotId,
  "parent-snapshot-id": optional(Schema.NullOr(SnapshotId)),
  "timestamp-ms": Int,
  "manifest-list": Schema.String,
  summary: optional(Texts)
})
export type Snapshot = typeof Snapshot.Type

const PartitionSpec = openStruct({
  "spec-id": Int,
  fields: Schema.Array(openStruct({ "field-id": Int, "source-id": Int, name: Schema.String, transform: Schema.String }))
})
export type PartitionSpec = typeof PartitionSpec.Type

const Limit = optional(Schema.NullOr(Schema.Union([Int, Schema.BigInt])))

/** A branch or a tag. */
const Ref = openStruct({
  "snapshot-id": SnapshotId,
  type: optional(Schema.String),
  "min-snapshots-to-keep": Limit,
  "max-snapshot-age-ms": Limit
})

export const Table = Schema.Struct({
  "table-uuid": Schema.String,
  location: Schema.String,
  "last-sequence-number": Int,
  "last-column-id": Int,
  "current-schema-id": Int,
  schemas: Schema.Array(openStruct({ "schema-id": Int, fields: Schema.Array(Field) })),
  "default-spec-id": Int,
  "partition-specs": Schema.Array(PartitionSpec),
  properties: nullAsDefault(Texts, {}),
  snapshots: nullAsDefault(Schema.Array(Snapshot), []),
  refs: nullAsDefault(Schema.Record(Schema.String, Ref), {})
})
export type Table = typeof Table.Type

/** The body of a commit. The catalog applies the updates only if all requirements hold. */
export interface TableChange {
  readonly requirements: ReadonlyArray<object>
  readonly updates: ReadonlyArray<object>
}

export const schemaOf = (table: Table): Table["schemas"][number] =>
  table.schemas.find((schema) => schema["schema-id"] === table["current-schema-id"]) ?? fail("the table has no current schema")

export const periodMsByTransform: Readonly<Record<string, number | undefined>> = { hour: 3_600_000, day: 86_400_000 }

/** Throws unless the connector can compute the partition of a row. */
export const specOf = (table: Table): PartitionSpec => {
  const spec = table["partition-specs"].find((one) => one["spec-id"] === table["default-spec-id"])
  const timestampId = schemaOf(table).fields.find(({ name }) => name === "_timestamp")?.id
  const isByTime = (field: PartitionSpec["fields"][number]) =>
    field["source-id"] === timestampId && Object.hasOwn(periodMsByTransform, field.transform)
  return spec !== undefined && spec.fields.length <= 1 && spec.fields.every(isByTime)
    ? spec
    : fail("the table must be partitioned by the hour or the day of _timestamp, or not at all")
}

/** The spec of files that have rows of several periods. */
export const mixedSpecOf = (table: Table): PartitionSpec | undefined =>
  table["partition-specs"].find(({ fields }) => fields.length === 0)

/** The snapshots of a branch, with the current one first. */
export const ancestorsOf = ({ refs, snapshots }: Table, branch = "main"): ReadonlyArray<Snapshot> => {
  const snapshotsById = new Map<unknown, Snapshot>(snapshots.map((snapshot) => [snapshot["snapshot-id"], snapshot]))
  const ancestors: Array<Snapshot> = []
  let next = snapshotsById.get(refs[branch]?.["snapshot-id"])
  for (; next !== undefined && ancestors.length < snapshots.length; next = snapshotsById.get(next["parent-snapshot-id"]))
    ancestors.push(next)
  return ancestors
}
