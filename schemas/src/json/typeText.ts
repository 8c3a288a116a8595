/**
 * Describes what a schema expects, for the texts of `issuesOf`. Types are written as in TypeScript.
 */
import { format } from "effect/Formatter"
import { isObject } from "effect/Predicate"
import * as Schema from "effect/Schema"
import * as AST from "effect/SchemaAST"
import { NonNegativeInt } from "./fields.js"

/** The sentence that says what a failed check expects, and the short form that stands in the type of a field. */
const wordsOf = (check: AST.Check<unknown>, isArray: boolean): readonly [sentence: string, short?: string] => {
  const { expected = "a valid value", representation } = check.annotations ?? {}
  const { exclusiveMinimum, maxLength, maximum, minLength, minimum, source, startsWith } = isObject(representation?.payload)
    ? representation.payload
    : {}
  if (check === Schema.NonEmptyString.ast.checks?.[0]) return ["a non empty string", "nonEmptyString"]
  switch (representation?.id.replace("effect/schema/", "")) {
    case "isInt":
      return [expected, "int"]
    case "isFinite":
      return [expected, "finite"]
    case "isBetween":
      return [`a number between ${minimum} and ${maximum}`, `between(${minimum}, ${maximum})`]
    case "isGreaterThan":
      if (exclusiveMinimum === 0) return ["a positive number", "positive"]
      return [`a number greater than ${exclusiveMinimum}`, `greaterThan(${exclusiveMinimum})`]
    case "isGreaterThanOrEqualTo":
      if (minimum === 0) return ["a non-negative number", "nonNegative"]
      return [`a number greater than or equal to ${minimum}`, `greaterThanOrEqualTo(${minimum})`]
    case "isMinLength":
      if (isArray) return [`an array of at least ${minLength} item(s)`, `minItems(${minLength})`]
      return [`a string at least ${minLength} character(s) long`, `minLength(${minLength})`]
    case "isMaxLength":
      if (isArray) return [`an array of at most ${maxLength} item(s)`, `maxItems(${maxLength})`]
      return [`a string at most ${maxLength} character(s) long`, `maxLength(${maxLength})`]
    case "isPattern":
      return [`a string matching the pattern ${source}`, `a string matching the pattern ${source}`]
    case "isStartingWith":
      return [expected, `startsWith(${format(startsWith)})`]
    default:
      return [expected]
  }
}

export const checkText = (check: AST.Check<unknown>, isArray: boolean): string => wordsOf(check, isArray)[0]

/** The members of a union and of the unions within it. A union with a message of its own counts as one member. */
export const membersOf = (ast: AST.AST): ReadonlyArray<AST.AST> =>
  AST.isUnion(ast) && ast.annotations?.["message"] === undefined ? [...new Set(ast.types.flatMap(membersOf))] : [ast]

const namedChecks = new Map<AST.Check<unknown> | undefined, string>([
  [Schema.Int.ast.checks?.at(-1), "Int"],
  [NonNegativeInt.ast.checks?.at(-1), "NonNegativeInt"],
  [Schema.Finite.ast.checks?.at(-1), "Finite"],
  [Schema.NonEmptyString.ast.checks?.at(-1), "NonEmptyString"]
])

const checkedText = (ast: AST.AST, checks: AST.Checks): string =>
  checks.reduce((before, check) => {
    const name = namedChecks.get(check)
    if (name !== undefined) return name
    const [, short] = wordsOf(check, AST.isArrays(ast))
    if (short === undefined) return `{ ${before || typeText(ast, false)} | filter }`
    return before === "" ? short : `${before} & ${short}`
  }, "")

const hasDefault = (field: AST.AST): boolean => field.encoding !== undefined && AST.isOptional(AST.toEncoded(field))

/** `unknown` already includes the absent value. */
const isMarkedOptional = (field: AST.AST): boolean => AST.isOptional(field) && !AST.isUnknown(field)

const structText = ({ indexSignatures, propertySignatures }: AST.Objects, isWhole: boolean): string => {
  if (propertySignatures.some(({ type }) => hasDefault(type)))
    return isWhole ? "(Struct (Encoded side) <-> Struct (Type side))" : "Struct (Encoded side)"
  const fields = [
    ...propertySignatures.map(
      ({ name, type }) => `readonly ${String(name)}${isMarkedOptional(type) ? "?" : ""}: ${typeText(type)}`
    ),
    ...indexSignatures.map(({ parameter, type }) => `readonly [x: ${typeText(parameter)}]: ${typeText(type)}`)
  ]
  return fields.length === 0 ? "{}" : `{ ${fields.join("; ")} }`
}

/** If `isWhole` is false, the text names only the type that the input must have, without its checks and its conversion. */
export const typeText = (ast: AST.AST, isWhole = true): string => {
  if (isWhole && ast.checks !== undefined) return checkedText(ast, ast.checks)
  switch (ast._tag) {
    case "Literal":
      return format(ast.literal)
    case "Union":
      return ast.types.map((member) => typeText(member)).join(" | ")
    case "Objects":
      return structText(ast, isWhole)
    case "Arrays":
      return ast.rest.length === 0
        ? `readonly [${ast.elements.map((element) => typeText(element)).join(", ")}]`
        : `ReadonlyArray<${typeText(ast.rest[0])}>`
    default:
      return AST.resolveIdentifier(ast) ?? ast._tag.toLowerCase()
  }
}
