/**
 * The fields of a schema's syntax tree. A schema that is no struct has none.
 */
import * as AST from "effect/SchemaAST"

export const fieldsOf = (ast: AST.AST): ReadonlyArray<AST.PropertySignature> => (AST.isObjects(ast) ? ast.propertySignatures : [])
