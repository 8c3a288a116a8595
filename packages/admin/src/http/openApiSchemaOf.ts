/**
 * The JSON Schema of a value of the admin API.
 *
 * Effect's generator describes Effect's JSON codec, which writes an absent field as null and an infinite number as a string. The API reads and
 * writes plain JSON and accepts neither. The generator also leaves out every pattern without the flag `u`.
 */
import { isObject } from "effect/Predicate"
import * as AST from "effect/SchemaAST"

type JsonSchema = Record<string, unknown>

/** A request may have no unknown field, but an answer may gain fields in a later release. */
export type UnknownFields = "refused" | "allowed"

const keywordsOf = (check: AST.Check<unknown>, isArray: boolean): JsonSchema => {
  if (check._tag === "FilterGroup") return Object.assign({}, ...check.checks.map((one) => keywordsOf(one, isArray)))
  const { id = "", payload } = check.annotations?.representation ?? {}
  const given: JsonSchema = isObject(payload) ? payload : {}
  const { exclusiveMaximum, exclusiveMinimum, maxLength, maximum, minLength, minimum, source, startsWith } = given
  switch (id.replace("effect/schema/", "")) {
    case "isInt":
      return { type: "integer" }
    case "isBetween":
      return {
        [exclusiveMinimum === true ? "exclusiveMinimum" : "minimum"]: minimum,
        [exclusiveMaximum === true ? "exclusiveMaximum" : "maximum"]: maximum
      }
    case "isGreaterThan":
    case "isGreaterThanOrEqualTo":
    case "isLessThan":
    case "isLessThanOrEqualTo":
      return given
    case "isMinLength":
      return isArray ? { minItems: minLength } : { minLength }
    case "isMaxLength":
      return isArray ? { maxItems: maxLength } : { maxLength }
    case "isPattern":
      return { pattern: source }
    case "isStartingWith":
      return { pattern: `^${String(startsWith).replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")}` }
    default:
      return {}
  }
}

/** `undefined` is no JSON value: `required` says whether a field may be absent. */
const membersOf = (ast: AST.AST): ReadonlyArray<AST.AST> => {
  if (AST.isUndefined(ast)) return []
  return AST.isUnion(ast) && ast.checks === undefined ? ast.types.flatMap(membersOf) : [ast]
}

const ofUnion = ({ types }: AST.Union, unknownFields: UnknownFields): JsonSchema => {
  const members = types.flatMap(membersOf)
  const literalsByType = Map.groupBy(
    members.filter(AST.isLiteral).map(({ literal }) => literal),
    (literal) => typeof literal
  )
  const anyOf = [
    ...Array.from(literalsByType, ([type, values]) =>
      type === "boolean" && values.length === 2 ? { type } : { type, enum: values }
    ),
    ...members.filter((member) => !AST.isLiteral(member)).map((member) => openApiSchemaOf(member, unknownFields))
  ]
  return anyOf.length === 1 ? anyOf[0] : { anyOf }
}

/** The decoder lets a field of any value be absent, but the API promises such a field. */
const isRequired = (field: AST.AST): boolean => !AST.isOptional(field) || AST.isUnknown(field)

const ofObjects = ({ indexSignatures: [index], propertySignatures }: AST.Objects, unknownFields: UnknownFields): JsonSchema => ({
  type: "object",
  required: propertySignatures.filter(({ type }) => isRequired(type)).map(({ name }) => name),
  properties: Object.fromEntries(propertySignatures.map(({ name, type }) => [name, openApiSchemaOf(type, unknownFields)])),
  additionalProperties: index === undefined ? unknownFields === "allowed" : openApiSchemaOf(index.type, unknownFields)
})

const ofArrays = ({ elements, rest: [rest] }: AST.Arrays, unknownFields: UnknownFields): JsonSchema => ({
  type: "array",
  ...(elements.length > 0 && {
    minItems: elements.filter((element) => !AST.isOptional(element)).length,
    prefixItems: elements.map((element) => openApiSchemaOf(element, unknownFields))
  }),
  items: rest === undefined ? false : openApiSchemaOf(rest, unknownFields)
})

const ofType = (ast: AST.AST, unknownFields: UnknownFields): JsonSchema => {
  switch (ast._tag) {
    case "String":
    case "Number":
    case "Boolean":
    case "Null":
      return { type: ast._tag.toLowerCase() }
    case "Literal":
      return { type: typeof ast.literal, enum: [ast.literal] }
    case "Union":
      return ofUnion(ast, unknownFields)
    case "Objects":
      return ofObjects(ast, unknownFields)
    case "Arrays":
      return ofArrays(ast, unknownFields)
    default:
      return {}
  }
}

/** `ast` is one side of a schema, without conversions. A node that has no JSON form, or that refers to itself, allows every value. */
export const openApiSchemaOf = (ast: AST.AST, unknownFields: UnknownFields): JsonSchema => {
  const description = AST.resolveDescription(ast)
  return Object.assign(
    ofType(ast, unknownFields),
    ...(ast.checks ?? []).map((check) => keywordsOf(check, AST.isArrays(ast))),
    description === undefined ? {} : { description }
  )
}
