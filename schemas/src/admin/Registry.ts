/**
 * Subjects and their bindings in the admin API.
 */
import * as Schema from "effect/Schema"
import {
  bindingFields,
  Compatibility,
  RegistryMode,
  SchemaBinding,
  SchemaReference,
  SchemaType,
  SubjectConfig
} from "../metadata/Registry.js"

export const SubjectSummary = Schema.Struct({
  subject: Schema.String,
  type: SchemaType,
  /** Without the soft-deleted ones, which are all where it is empty. */
  versions: Schema.Array(Schema.Int),
  deletedVersions: Schema.Array(Schema.Int),
  /** Of the latest. */
  id: Schema.Int,
  /** Its own, or the tenant's. */
  compatibility: Compatibility,
  mode: RegistryMode
})
export type SubjectSummary = typeof SubjectSummary.Type

export const SubjectList = Schema.Array(SubjectSummary)

export const SchemaVersion = Schema.Struct({
  subject: Schema.String,
  version: Schema.Int,
  id: Schema.Int,
  type: SchemaType,
  schema: Schema.String,
  references: Schema.Array(SchemaReference)
})
export type SchemaVersion = typeof SchemaVersion.Type

export const SchemaBody = Schema.Struct({
  type: SchemaType,
  schema: Schema.String,
  references: Schema.optional(Schema.Array(SchemaReference)),
  normalize: Schema.optional(Schema.Boolean),
  /** Both only in the mode IMPORT. */
  id: Schema.optional(Schema.Int),
  version: Schema.optional(Schema.Int)
})

/** None: it is compatible. */
export const SchemaProblems = Schema.Struct({ problems: Schema.Array(Schema.String) })

/** Without `subject`: the tenant's defaults. */
export const SchemaConfigBody = Schema.Struct({ subject: Schema.optional(Schema.String), ...SubjectConfig.fields })

export const PutSchemaBindingBody = Schema.Struct(bindingFields)

export const SchemaBindingList = Schema.Array(SchemaBinding)

/** What one node has seen of one binding since either began. */
export const SchemaCheckCount = Schema.Struct({
  target: SchemaBinding.fields.target,
  name: Schema.String,
  valid: Schema.Int,
  invalid: Schema.Int,
  lastError: Schema.optional(Schema.Struct({ atMs: Schema.Number, clientId: Schema.String, reason: Schema.String }))
})
export type SchemaCheckCount = typeof SchemaCheckCount.Type

export const SchemaCheckCounts = Schema.Array(SchemaCheckCount)

/** Of all nodes together. */
export const totalOf = (counts: ReadonlyArray<SchemaCheckCount>, { name, target }: Pick<SchemaBinding, "target" | "name">) => {
  const own = counts.filter((one) => one.target === target && one.name === name)
  return {
    valid: own.reduce((sum, { valid }) => sum + valid, 0),
    invalid: own.reduce((sum, { invalid }) => sum + invalid, 0),
    lastError: own.flatMap(({ lastError }) => lastError ?? []).sort((left, right) => right.atMs - left.atMs)[0]
  }
}
