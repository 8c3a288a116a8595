/**
 * Schemas for the fields of queries, and of JSON documents that other systems write.
 */
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import type * as SchemaAST from "effect/SchemaAST"
import * as SchemaGetter from "effect/SchemaGetter"
import * as SchemaTransformation from "effect/SchemaTransformation"

const isNumeric = (text: string): boolean => text === "NaN" || (text.trim() !== "" && !Number.isNaN(Number(text)))

/** A number in a text. `Schema.NumberFromString` would read an empty parameter, such as `?offset=`, as 0, and any word as NaN. */
export const NumberText = Schema.String.check(
  Schema.makeFilter((text) => isNumeric(text) || `Unable to decode ${JSON.stringify(text)} into a number`)
).pipe(Schema.decodeTo(Schema.Number, SchemaTransformation.numberFromString))

/** Unlike `Schema.Natural`, it checks the sign first, which decides the text that refuses a negative fraction. */
export const NonNegativeInt = Schema.Number.check(Schema.isGreaterThanOrEqualTo(0), Schema.isInt())

const syntaxErrorOf = (text: string): string | undefined => {
  try {
    JSON.parse(text)
    return undefined
  } catch (error) {
    return (error as SyntaxError).message
  }
}

/** JSON in a text. The refusal of malformed JSON says where the mistake is. */
export const jsonText = <S extends Schema.Top>(schema: S) =>
  Schema.String.check(Schema.makeFilter(syntaxErrorOf)).pipe(Schema.decodeTo(Schema.fromJsonString(schema)))

/**
 * A string whose every refusal is `message`, which keeps a secret out of the error. An annotation of the finished schema would reach only its
 * last check, and not a value of the wrong type.
 */
export const stringWithMessage = (message: string, ...checks: ReadonlyArray<SchemaAST.Filter<string>>): Schema.String =>
  checks.reduce((schema, check) => schema.check(check.annotate({ message })), Schema.String.annotate({ message }))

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
      decode: SchemaGetter.transformOptional((given) => Option.some(Option.getOrUndefined(given) ?? structuredClone(fallback))),
      encode: SchemaGetter.passthrough({ strict: false })
    })
  )
