/**
 * Schemas for the fields of queries, and of JSON documents that other systems write.
 */
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as SchemaGetter from "effect/SchemaGetter"
import * as SchemaTransformation from "effect/SchemaTransformation"

const isNumeric = (text: string): boolean => text.trim() !== "" && !Number.isNaN(Number(text))

/** A number in a text. `Schema.FiniteFromString` would read an empty parameter, such as `?offset=`, as 0. */
export const NumberText = Schema.String.check(Schema.makeFilter(isNumeric, { expected: "a number" })).pipe(
  Schema.decodeTo(Schema.Number, SchemaTransformation.numberFromString)
)

export const BooleanText = Schema.Literals(["true", "false"]).transform([true, false])

/** An optional field in which `null` means that the field is absent. */
export const nullAsAbsent = <S extends Schema.Top>(schema: S) =>
  Schema.optional(Schema.NullOr(schema)).pipe(
    Schema.decodeTo(Schema.optional(Schema.toType(schema)), {
      decode: SchemaGetter.transformOptional(Option.filter((value) => value !== null)),
      encode: SchemaGetter.passthrough({ strict: false })
    })
  )

/** A field that has the value `fallback` if it is absent or `null`. */
export const nullAsDefault = <S extends Schema.Top, const D extends S["Type"]>(schema: S, fallback: D) =>
  Schema.optional(Schema.NullOr(schema)).pipe(
    Schema.decodeTo(Schema.toType(schema), {
      decode: SchemaGetter.transformOptional((given) => Option.some(Option.getOrUndefined(given) ?? fallback)),
      encode: SchemaGetter.passthrough({ strict: false })
    })
  )
