/**
 * JSON omits a property whose value is undefined, but Effect requires the key of a field such as `Schema.UndefinedOr`, `Schema.Void` or
 * `Schema.Unknown`. Such keys are put back before decoding, or a codec could not read what it has written.
 */
import * as Predicate from "effect/Predicate"
import * as SchemaAST from "effect/SchemaAST"

/** A recursive `Schema` may build new nodes without end. */
const nodesMax = 10_000

const acceptsUndefined = (ast: SchemaAST.AST): boolean => {
  if (ast._tag === "Union") return ast.types.some(acceptsUndefined)
  if (ast._tag === "Suspend") return acceptsUndefined(ast.thunk())
  return ast._tag === "Undefined" || ast._tag === "Void" || ast._tag === "Unknown" || ast._tag === "Any"
}

const isRequired = (ast: SchemaAST.AST): boolean => ast.context?.isOptional !== true

const childrenOf = (ast: SchemaAST.AST): ReadonlyArray<SchemaAST.AST> => {
  switch (ast._tag) {
    case "Objects":
      return [...ast.propertySignatures, ...ast.indexSignatures].map(({ type }) => type)
    case "Arrays":
      return [...ast.elements, ...ast.rest]
    case "Union":
      return ast.types
    case "Suspend":
      return [ast.thunk()]
    default:
      return []
  }
}

const hasOmittedKeys = (root: SchemaAST.AST): boolean => {
  const nodes = new Set([root])
  for (const ast of nodes) {
    if (nodes.size > nodesMax) return true
    if (ast._tag === "Objects" && ast.propertySignatures.some(({ type }) => isRequired(type) && acceptsUndefined(type)))
      return true
    for (const child of childrenOf(ast)) nodes.add(child)
  }
  return false
}

/** False for an object that belongs to another member of a union, as far as its keys and tags show. */
const mayMatch = ({ propertySignatures }: SchemaAST.Objects, value: Record<PropertyKey, unknown>): boolean =>
  propertySignatures.every(({ name, type }) =>
    Object.hasOwn(value, name)
      ? type._tag !== "Literal" || type.literal === value[name]
      : !isRequired(type) || acceptsUndefined(type)
  )

const restore = (ast: SchemaAST.AST, value: unknown): void => {
  if (typeof value !== "object" || value === null) return
  if (ast._tag === "Suspend") restore(ast.thunk(), value)
  else if (ast._tag === "Union") for (const member of ast.types) restore(member, value)
  else if (ast._tag === "Arrays" && Array.isArray(value)) {
    for (let index = 0; index < value.length; index++) {
      const element = ast.elements.at(index) ?? ast.rest.at(0)
      if (element !== undefined) restore(element, value[index])
    }
  } else if (ast._tag === "Objects" && Predicate.isObject(value) && mayMatch(ast, value)) {
    for (const { type } of ast.indexSignatures) for (const member of Object.values(value)) restore(type, member)
    for (const { name, type } of ast.propertySignatures) {
      if (Object.hasOwn(value, name)) restore(type, value[name])
      else if (isRequired(type)) value[name] = undefined
    }
  }
}

/** The function changes a parsed value in place. Most schemas have no such field, and get none. */
export const undefinedRestorer = (ast: SchemaAST.AST): ((parsed: unknown) => void) | undefined => {
  const encoded = SchemaAST.toEncoded(ast)
  return hasOmittedKeys(encoded) ? (parsed) => restore(encoded, parsed) : undefined
}
