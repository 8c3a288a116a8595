/**
 * A small cluster-wide record, named by tenant, kind and name: a role, a schema, a rule. The metadata stores its value as JSON text and
 * knows no kinds; the owner of a kind describes it with `definitionKind`.
 *
 * A kind's name and the encoded side of its Schema are stored data: later releases may add optional fields, nothing else.
 */
import * as Schema from "effect/Schema"

const identity = { kind: Schema.String, name: Schema.String }

export const Definition = Schema.Struct({
  tenant: Schema.String,
  ...identity,
  /** The version of the metadata that last wrote it. It never repeats, even after a deletion. */
  revision: Schema.Int,
  value: Schema.String
})
export type Definition = typeof Definition.Type

/** A null value deletes. */
export const DefinitionWrite = Schema.Struct({ ...identity, value: Schema.NullOr(Schema.String) })
export type DefinitionWrite = typeof DefinitionWrite.Type

/** Revision 0: it must not exist. */
export const DefinitionCondition = Schema.Struct({ ...identity, revision: Schema.Int })
export type DefinitionCondition = typeof DefinitionCondition.Type

/** What one tenant may have of a kind: how many, and how many characters in their names and values together. */
export const DefinitionQuota = Schema.Struct({ kind: Schema.String, countMax: Schema.Int, lengthMax: Schema.Int })
export type DefinitionQuota = typeof DefinitionQuota.Type

export interface DefinitionKind<A> extends DefinitionQuota {
  readonly schema: Schema.Codec<A, unknown>
  /** Characters of one value as JSON. */
  readonly valueLengthMax: number
}

export interface DefinitionLimits {
  /** Per tenant. */
  readonly countMax: number
  /** Per tenant; default 32 Mi characters. */
  readonly lengthMax?: number
  /** Default 64 Ki characters. One change holds at most 1 Mi. */
  readonly valueLengthMax?: number
}

/** `kind`: lower-case letters, digits and hyphens. The encoded side of `schema` must be JSON. */
export const definitionKind = <A, I>(
  kind: string,
  schema: Schema.Codec<A, I>,
  { countMax, lengthMax = 32 * 1024 * 1024, valueLengthMax = 64 * 1024 }: DefinitionLimits
): DefinitionKind<A> => ({ kind, schema: schema as Schema.Codec<A, unknown>, countMax, lengthMax, valueLengthMax })
