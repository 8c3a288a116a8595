/**
 * Lists what is wrong with a value that a schema has refused. The admin API, the settings, the commands and the MCP tools show these
 * texts. Scripts match them, so they are written here and do not follow the wording of Effect's own formatters.
 *
 * A text repeats the refused value only if the decoder ran with `reportInput: true`. A `message` annotation replaces the whole text, which
 * is how the schema of a secret keeps its value out.
 */
import { format } from "effect/Formatter"
import { hasProperty, isObject, isObjectOrArray } from "effect/Predicate"
import type * as Schema from "effect/Schema"
import * as AST from "effect/SchemaAST"
import * as SchemaIssue from "effect/SchemaIssue"
import { checkText, membersOf, typeText } from "./typeText.js"

type Path = ReadonlyArray<PropertyKey>

export interface Issue {
  readonly path: Path
  readonly message: string
}

type Given = { readonly input?: unknown }

const expected = (text: string, given: Given): string =>
  "input" in given ? `Expected ${text}, actual ${format(given.input)}` : `Expected ${text}`

const messageOf = (annotations: Schema.Annotations.Annotations | undefined): string | undefined =>
  typeof annotations?.["message"] === "string" ? annotations["message"] : undefined

/** The checks of the value never ran, so the text names only its type. */
const wrongType = (ast: AST.AST, given: Given): string => messageOf(ast.annotations) ?? expected(typeText(ast, false), given)

/** The first field that has one fixed value, such as `type`. It selects the struct within a union. */
const discriminantOf = (ast: AST.AST) => {
  for (const { name, type } of AST.isObjects(ast) ? ast.propertySignatures : []) {
    if (AST.isLiteral(type) && !AST.isOptional(type)) return { name, type }
  }
  return undefined
}

const hasType = (ast: AST.AST, input: unknown): boolean => {
  switch (ast._tag) {
    case "Literal":
      return input === ast.literal
    case "Null":
      return input === null
    case "Undefined":
    case "String":
    case "Number":
    case "Boolean":
      return typeof input === ast._tag.toLowerCase()
    case "Arrays":
      return Array.isArray(input)
    case "Objects":
      return isObject(input)
    default:
      return true
  }
}

/** Why the input selects none of the structs that have a discriminant. It is empty if the input selects one. */
const unselected = (structs: ReadonlyArray<AST.AST>, input: unknown, path: Path): ReadonlyArray<Issue> => {
  if (structs.length === 0) return []
  if (!isObjectOrArray(input)) return [{ path, message: expected(structs.map((one) => typeText(one)).join(" | "), { input }) }]
  const byName = Map.groupBy(
    structs.flatMap((one) => discriminantOf(one) ?? []),
    ({ name }) => name
  )
  return [...byName].flatMap(([name, fields]) => {
    if (!hasProperty(input, name)) return { path: [...path, name], message: "is missing" }
    if (fields.some(({ type }) => type.literal === input[name])) return []
    const values = [...new Set(fields.map(({ type }) => typeText(type)))].join(" | ")
    return { path: [...path, name], message: expected(values, { input: input[name] }) }
  })
}

/** Effect reports only the members that it has tried, which are those of the input's type. The others are alternatives too. */
const ofUnion = (issue: SchemaIssue.AnyOf, path: Path): ReadonlyArray<Issue> => {
  const { ast, input } = issue
  const message = messageOf(ast.annotations)
  if (message !== undefined) return [{ path, message }]
  const tried = issue.issues.flatMap((one) => flatten(one, path))
  if (!SchemaIssue.hasInput(issue)) return tried.length > 0 ? tried : [{ path, message: wrongType(ast, issue) }]
  const members = membersOf(ast).map((member) => member.encoding?.at(-1)?.to ?? member)
  const structs = members.filter((member) => discriminantOf(member) !== undefined)
  const others = members.filter((member) => !structs.includes(member))
  const ofStructs = unselected(structs, input, path)
  const all = [
    ...(structs.length > 0 && ofStructs.length === 0 ? tried : ofStructs),
    ...others.flatMap((member) => (hasType(member, input) ? tried : { path, message: wrongType(member, issue) }))
  ]
  return [...new Map(all.map((one) => [`${one.path.join(".")} ${one.message}`, one])).values()]
}

const flatten = (issue: SchemaIssue.Issue, path: Path): ReadonlyArray<Issue> => {
  switch (issue._tag) {
    case "Pointer":
      return flatten(issue.issue, [...path, ...issue.path])
    case "Encoding":
      return flatten(issue.issue, path)
    case "Composite":
      return issue.issues.flatMap((one) => flatten(one, path))
    case "AnyOf":
      return ofUnion(issue, path)
    case "Filter": {
      const { filter, input, issue: inner } = issue
      const message = messageOf(filter.annotations)
      if (message !== undefined) return [{ path, message }]
      if (inner._tag !== "InvalidValue" || inner.annotations !== undefined) return flatten(inner, path)
      return [{ path, message: expected(checkText(filter, Array.isArray(input)), issue) }]
    }
    case "InvalidType":
      return [{ path, message: wrongType(issue.ast, issue) }]
    case "MissingKey":
      return [{ path, message: "is missing" }]
    case "UnexpectedKey": {
      const names = AST.isObjects(issue.ast) ? issue.ast.propertySignatures.map(({ name }) => format(name)) : []
      const known = AST.isArrays(issue.ast) ? issue.ast.elements.map((_, at) => at) : names
      return [{ path, message: `is unexpected, expected: ${known.join(" | ")}` }]
    }
    default:
      return [{ path, message: SchemaIssue.defaultLeafHook(issue) }]
  }
}

export const issuesOf = ({ issue }: Schema.SchemaError): ReadonlyArray<Issue> => flatten(issue, [])

export const issueText = ({ message, path }: Issue): string => (path.length === 0 ? message : `${path.join(".")}: ${message}`)
