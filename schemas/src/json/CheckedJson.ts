/**
 * Reads JSON that nodes store or send each other, and checks it against a `Schema` without transformations.
 *
 * The value is returned as it was parsed, so fields that a later release adds are ignored. Some of these messages accompany every commit or
 * delivery, so a plain predicate that is derived from the schema checks them. Effect's parser runs only if the predicate does not accept a value.
 */
import { issuesOf } from "./issuesOf.js"
import { typeText } from "./typeText.js"
import * as Result from "effect/Result"
import { isObject } from "effect/Predicate"
import * as Schema from "effect/Schema"
import * as AST from "effect/SchemaAST"

/** A number that may have been infinite or NaN for the sender. `JSON.stringify` writes those as null, and the receiver gets that null. */
export const SentNumber = Schema.NullOr(Schema.Number) as Schema.Codec<number>

/** A struct whose field `is` names its kind. */
export const kind = <const Name extends string, Fields extends Schema.Struct.Fields>(
  is: Name | ReadonlyArray<Name>,
  fields: Fields
) => Schema.Struct({ is: Schema.Literals(typeof is === "string" ? [is] : is) as Schema.Codec<Name>, ...fields })

const literalsOf = (ast: AST.AST, field: string): ReadonlyArray<unknown> => {
  if (ast._tag === "Union") return ast.types.flatMap((type) => literalsOf(type, field))
  if (ast._tag === "Literal") return [ast.literal]
  const type = ast._tag === "Objects" ? ast.propertySignatures.find(({ name }) => name === field)?.type : undefined
  return type === undefined ? [] : literalsOf(type, field)
}

/** Also accepts the kinds that a later release adds to a union. They are not in the type: the receiver's default branch gets them. */
export const orLaterKinds = <A>(known: Schema.Codec<A>, field = "is"): Schema.Codec<A> => {
  const names = literalsOf(known.ast, field)
  const later = Schema.Struct({ [field]: Schema.String.check(Schema.makeFilter((name) => !names.includes(name))) })
  return Schema.Union([known, later]) as Schema.Codec<unknown> as Schema.Codec<A>
}

type Predicate = (value: unknown) => boolean

const structPredicate = ({ indexSignatures, propertySignatures }: AST.Objects): Predicate => {
  const fields = propertySignatures.map(({ name, type }) => ({
    isOptional: AST.isOptional(type),
    name,
    accepts: predicateOf(type)
  }))
  const rest = indexSignatures.map(({ type }) => predicateOf(type))
  return (value) => {
    if (!isObject(value)) return false
    for (const { accepts, isOptional, name } of fields)
      if (value[name] === undefined ? !isOptional : !accepts(value[name])) return false
    return rest.length === 0 || rest.every((accepts) => Object.values(value).every(accepts))
  }
}

/** For parsed JSON. It never accepts what the schema rejects, and it rejects all values of a node that it does not know or that has checks. */
export const predicateOf = (ast: AST.AST): Predicate => {
  if (ast.checks !== undefined || ast.encoding !== undefined) return () => false
  switch (ast._tag) {
    case "Unknown":
      return () => true
    case "String":
      return (value) => typeof value === "string"
    case "Number":
      return (value) => typeof value === "number"
    case "Boolean":
      return (value) => typeof value === "boolean"
    case "Null":
      return (value) => value === null
    case "Literal":
      return (value) => value === ast.literal
    case "Objects":
      return structPredicate(ast)
    case "Union": {
      const members = ast.types.map(predicateOf)
      return (value) => members.some((accepts) => accepts(value))
    }
    case "Arrays": {
      const elements = ast.elements.map(predicateOf)
      const [rest, ...after] = ast.rest.map(predicateOf)
      if (after.length > 0) return () => false
      const lengthMin = ast.elements.filter((type) => !AST.isOptional(type)).length
      return (value) =>
        Array.isArray(value) && value.length >= lengthMin && value.every((one, at) => (elements[at] ?? rest)?.(one))
    }
    default:
      return () => false
  }
}

/** For a long list in a call between nodes. Effect's parser would copy every element, and take ten times as long as the predicate. */
export const quicklyChecked = <A>(schema: Schema.Codec<A>): Schema.Codec<A> => {
  const accepts = predicateOf(schema.ast)
  return Schema.declare((value): value is A => accepts(value), { identifier: typeText(schema.ast) })
}

const predicates = new WeakMap<AST.AST, Predicate>()

/** Throws `SyntaxError` if the JSON is malformed or does not match. The message of a mismatch names the field, and not its value. */
export const parseChecked = <A>(schema: Schema.Codec<A>, json: string | Uint8Array): A => {
  const value = JSON.parse(typeof json === "string" ? json : Buffer.from(json.buffer, json.byteOffset, json.length).toString())
  let accepts = predicates.get(schema.ast)
  if (accepts === undefined) predicates.set(schema.ast, (accepts = predicateOf(schema.ast)))
  if (accepts(value)) return value
  const result = Schema.decodeUnknownResult(schema, { reportInput: true })(value)
  if (Result.isSuccess(result)) return value
  const paths = issuesOf(result.failure).map(({ path }) => path.join("."))
  // The other members of a union report that the kind is not theirs.
  const path = paths.find((one) => one !== "is") ?? paths[0]
  throw new SyntaxError(path ? `the field ${path} is missing or invalid` : "the value has the wrong type")
}
