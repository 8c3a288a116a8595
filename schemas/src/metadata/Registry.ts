/**
 * What the schema registry keeps in the metadata, as kinds of definitions.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"
import { ExternalIdentity } from "./ExternalIdentity.js"

export const SchemaType = Schema.Literals(["AVRO", "PROTOBUF", "JSON"])
export type SchemaType = typeof SchemaType.Type

export const SchemaReference = Schema.Struct({ name: Schema.String, subject: Schema.String, version: Schema.Int })
export type SchemaReference = typeof SchemaReference.Type

export const StoredSchema = Schema.Struct({
  type: SchemaType,
  schema: Schema.String,
  /** Of Protobuf: the descriptor in base64, if it was registered as one. */
  descriptor: Schema.optional(Schema.String),
  /** With the id that each had then. */
  references: Schema.Array(Schema.Struct({ ...SchemaReference.fields, id: Schema.Int })),
  /** The same for equal schemas, however they are written. */
  guid: Schema.String,
  /** Confluent's data contracts, as JSON: kept for the clients, which carry them out. */
  metadata: Schema.optional(Schema.String),
  ruleSet: Schema.optional(Schema.String)
})
export type StoredSchema = typeof StoredSchema.Type

/** By id. Never changed, and removed with the last version that has it. */
export const storedSchemas = definitionKind("schema", StoredSchema, {
  countMax: 100_000,
  lengthMax: 64 * 1024 * 1024,
  valueLengthMax: 768 * 1024
})

/** The id of a schema, by its guid. */
export const schemaIds = definitionKind("schema-guid", Schema.Int, { countMax: 100_000 })

/** One definition, `last`: the highest id so far. Every change of a tenant's registry rewrites it, which puts them in one order. */
export const schemaCounter = definitionKind("schema-counter", Schema.Int, { countMax: 1 })

export const SubjectVersion = Schema.Struct({ version: Schema.Int, id: Schema.Int, deleted: Schema.optional(Schema.Boolean) })
export type SubjectVersion = typeof SubjectVersion.Type

/** By name; the versions rise. */
export const subjects = definitionKind("subject", Schema.Struct({ versions: Schema.Array(SubjectVersion) }), {
  countMax: 100_000,
  valueLengthMax: 256 * 1024
})

export const Compatibility = Schema.Literals([
  "NONE",
  "BACKWARD",
  "BACKWARD_TRANSITIVE",
  "FORWARD",
  "FORWARD_TRANSITIVE",
  "FULL",
  "FULL_TRANSITIVE"
])
export type Compatibility = typeof Compatibility.Type

export const RegistryMode = Schema.Literals(["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"])
export type RegistryMode = typeof RegistryMode.Type

export const CompatibilityPolicy = Schema.Literals(["STRICT", "LENIENT"])

export const SubjectConfig = Schema.Struct({
  compatibility: Schema.optional(Compatibility),
  /** `STRICT`: adding a property to an open JSON object is incompatible. Absent: it is where a binding would reject old payloads. */
  compatibilityPolicy: Schema.optional(CompatibilityPolicy),
  normalize: Schema.optional(Schema.Boolean),
  mode: Schema.optional(RegistryMode)
})
export type SubjectConfig = typeof SubjectConfig.Type

/** `tenant` for the defaults, else `subject/` and the name. */
export const subjectConfigs = definitionKind("subject-config", SubjectConfig, { countMax: 100_000 })

/** `id`: the payload names its schema, in Confluent's frame or header. `bare`: it does not. */
export const Framing = Schema.Literals(["id", "bare"])
export type Framing = typeof Framing.Type

export const BindingTarget = Schema.Literals(["topic", "filter", "exchange"])
export type BindingTarget = typeof BindingTarget.Type

export const bindingFields = {
  subject: Schema.String,
  /** For payloads that name no schema; absent: the latest. */
  version: Schema.optional(Schema.Int),
  /** Absent: `id` for Avro, either for the others. */
  framing: Schema.optional(Framing),
  /** Of Protobuf: the message that payloads must be. Absent: any that a payload names, and otherwise the file's first. */
  message: Schema.optional(Schema.String),
  onInvalid: Schema.Literals(["refuse", "dead-letter", "count"]),
  deadLetterTopic: Schema.optional(Schema.String)
}

export const SchemaBinding = Schema.Struct({ target: BindingTarget, name: Schema.String, ...bindingFields })
export type SchemaBinding = typeof SchemaBinding.Type

export const StoredSchemaBinding = Schema.Struct({
  ...SchemaBinding.fields,
  /** The user on whose rights the binding diverts messages. Absent if an administrator made it. */
  owner: Schema.optional(Schema.Struct({ user: Schema.String, external: Schema.optional(ExternalIdentity) }))
})
export type StoredSchemaBinding = typeof StoredSchemaBinding.Type

export const bindingName = ({ name, target }: Pick<SchemaBinding, "target" | "name">): string => `${target}/${name}`

/** By `bindingName`. */
export const schemaBindings = definitionKind("schema-binding", StoredSchemaBinding, { countMax: 10_000 })
