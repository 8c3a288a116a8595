/**
 * Describes the encoded side of an Effect `Schema` in draft 7 of JSON Schema. Objects are open, because Effect ignores excess properties.
 *
 * Effect has a generator of its own, but its text changes between releases, and the text is what a registry identifies a version by.
 */
import * as Option from "effect/Option"
import * as Predicate from "effect/Predicate"
import * as Schema from "effect/Schema"
import * as SchemaAST from "effect/SchemaAST"
import { builtInOf, flaggedPatternOf, formatOf, type JsonSchemaNode, keywordsOf, templateOf } from "./jsonSchemaVocabulary.js"

type Annotations = Schema.Annotations.Annotations | undefined
type Check = SchemaAST.Check<never>

/** Where a node occurs. */
interface Place {
  readonly path: string
  /** The schemas that wrap each other here, outermost first. The syntax tree has no brands, so only they can show one. */
  readonly wrappers: ReadonlyArray<Schema.Top>
}

const memberOf = (holder: unknown, key: PropertyKey): unknown => (Predicate.hasProperty(holder, key) ? holder[key] : undefined)

const wrappersOf = (schema: unknown): ReadonlyArray<Schema.Top> =>
  Schema.isSchema(schema) ? [schema, ...wrappersOf(memberOf(schema, "from") ?? memberOf(schema, "schema"))] : []

const placeIn = (
  { path, wrappers }: Place,
  holder: "fields" | "elements" | "members" | "value",
  key?: string | number
): Place => {
  const held = wrappers.map((wrapper) => memberOf(wrapper, holder)).find(Predicate.isNotUndefined)
  // `Schema.optional` makes a union that has no members of its own.
  if (holder === "members") return { path, wrappers: held === undefined ? wrappers : wrappersOf(memberOf(held, key ?? 0)) }
  return { path: `${path}/${key ?? "*"}`, wrappers: wrappersOf(key === undefined ? held : memberOf(held, key)) }
}

const annotationsAt = (holder: unknown, key: "schema" | "to"): Annotations => {
  const schema = memberOf(holder, key)
  return Schema.isSchema(schema) ? SchemaAST.resolve(schema.ast) : undefined
}

/** A brand makes a new type, which does not have the name of the schema inside it. */
const isBranded = ({ wrappers }: Place, annotations: Annotations): boolean =>
  wrappers.some((wrapper) => memberOf(wrapper, "identifier") !== undefined && annotationsAt(wrapper, "schema") === annotations)

/** The annotations of a group apply to its last check. */
const flatten = (checks: ReadonlyArray<Check> = []): ReadonlyArray<Check> =>
  checks.flatMap((check) => {
    if (check._tag === "Filter") return [check]
    const members = flatten(check.checks)
    const { representation: _, ...annotations } = check.annotations ?? {}
    return members.map((member, index) => (index === members.length - 1 ? member.annotate(annotations) : member))
  })

/** The annotations that JSON Schema has too. A default and the examples are encoded, and left out if they cannot be. */
const documentationOf = (ast: SchemaAST.AST, annotations: Annotations = {}): JsonSchemaNode => {
  const { description, examples, title } = annotations
  const encode = (value: unknown) =>
    Option.toArray(Schema.encodeUnknownOption(Schema.make<Schema.Codec<unknown>>(ast))(value)).filter(Schema.is(Schema.Json))
  const defaults = "default" in annotations ? encode(annotations["default"]) : []
  const encoded = Array.isArray(examples) ? examples.flatMap(encode) : []
  return {
    ...(description !== undefined && { description }),
    ...(title !== undefined && { title }),
    ...(defaults.length > 0 && { default: defaults[0] }),
    ...(encoded.length > 0 && { examples: encoded })
  }
}

const isEmpty = (node: JsonSchemaNode): boolean => Object.keys(node).length === 0

const documented = (node: JsonSchemaNode, documentation: JsonSchemaNode): JsonSchemaNode => {
  if (isEmpty(documentation)) return node
  return "$ref" in node ? { allOf: [node], ...documentation } : { ...node, ...documentation }
}

const lowerBounds = ["minLength", "minItems", "minimum", "exclusiveMinimum"]
const upperBounds = ["maxLength", "maxItems", "maximum", "exclusiveMaximum"]

/** If a check repeats a keyword, the earlier value moves into `allOf`, unless the new one implies it. */
const constrained = (node: JsonSchemaNode, documentation: JsonSchemaNode, keywords: JsonSchemaNode): JsonSchemaNode => {
  const { description, title, ...constraints } = keywords
  const { allOf: before, ...result }: JsonSchemaNode = {
    ...node,
    ...(description !== undefined && { description }),
    ...(title !== undefined && { title }),
    ...documentation,
    ...constraints
  }
  const isImplied = ([keyword, earlier]: readonly [string, unknown]) => {
    const value = constraints[keyword]
    if (lowerBounds.includes(keyword)) return Number(earlier) <= Number(value)
    return upperBounds.includes(keyword) ? Number(earlier) >= Number(value) : earlier === value
  }
  const replaced = [...lowerBounds, ...upperBounds, "pattern", "multipleOf"]
    .filter((keyword) => keyword in node && keyword in constraints)
    .map((keyword) => ({ [keyword]: node[keyword] }))
  const allOf = [...replaced, ...(Array.isArray(before) ? before : [])].filter((one) => !Object.entries(one).every(isImplied))
  return allOf.length === 0 ? result : { ...result, allOf }
}

/** The keywords that an application has given to a check of its own. */
const ownKeywordsOf = (check: Check, { type }: JsonSchemaNode): JsonSchemaNode | undefined => {
  const { representation, toJsonSchema } = check.annotations ?? {}
  if (representation !== undefined || toJsonSchema === undefined) return undefined
  const types = ["string", "number", "integer", "boolean", "array", "object"] as const
  const [keywords] = [toJsonSchema({ type: types.find((one) => one === type), schemas: [] })].flat()
  return Predicate.isObject(keywords) ? keywords : undefined
}

/** `$id` marks the nodes that need special treatment. It is not part of the text. */
const never = { $id: "/schemas/never", not: {}, title: "never" }
const anything = (title: "any" | "unknown" | "void") => ({ $id: `/schemas/${title}`, title })
const objectOrArray = [{ type: "object" }, { type: "array" }]

export const acceptsUndefined = (node: unknown): boolean => /^\/schemas\/(any|unknown|void)$/.test(String(memberOf(node, "$id")))

const isNever = (node: JsonSchemaNode): boolean => node === never

const literalsOf = (node: JsonSchemaNode | undefined): ReadonlyArray<unknown> | undefined =>
  node !== undefined && Array.isArray(node["enum"]) && Object.keys(node).length === 2 ? node["enum"] : undefined

/** Neighbouring literals of one type become one `enum`. */
const unionOf = (members: ReadonlyArray<JsonSchemaNode>): JsonSchemaNode => {
  const anyOf: Array<JsonSchemaNode> = []
  for (const member of members) {
    if (acceptsUndefined(member)) return member
    const last = anyOf.at(-1)
    const [earlier, literals] = [literalsOf(last), literalsOf(member)]
    if (earlier && literals && last?.["type"] === member["type"]) {
      anyOf[anyOf.length - 1] = { type: member["type"], enum: [...earlier, ...literals] }
    } else if (!isNever(member)) anyOf.push(member)
  }
  return anyOf.length > 1 ? { anyOf } : (anyOf[0] ?? never)
}

const encodedOf = (ast: SchemaAST.AST): SchemaAST.AST => {
  const link = ast.encoding?.at(-1)
  return link === undefined ? ast : encodedOf(link.to)
}

/** JSON omits a property whose value is undefined. */
const mayBeUndefined = (ast: SchemaAST.AST): boolean => {
  const encoded = encodedOf(ast)
  if (encoded._tag === "Suspend") return mayBeUndefined(encoded.thunk())
  return encoded._tag === "Undefined" || (encoded._tag === "Union" && encoded.types.some(mayBeUndefined))
}

const representationOf = ({ annotations }: SchemaAST.AST): string =>
  String(memberOf(annotations?.["representation"], "id")).replace("effect/schema/", "")

/** The members `Some` and `None`, if `Schema.toCodecJson` has given this `Option` its encoding. */
const optionMembersOf = (ast: SchemaAST.AST, { to }: SchemaAST.Link): ReadonlyArray<SchemaAST.AST> | undefined => {
  if (representationOf(ast) !== "Option" || to._tag !== "Union" || to.types.length !== 2) return undefined
  const tags = to.types.map((member) => member._tag === "Objects" && memberOf(member.propertySignatures.at(0)?.type, "literal"))
  return tags[0] === "Some" && tags[1] === "None" ? to.types : undefined
}

const optionOf = ([some, none]: ReadonlyArray<JsonSchemaNode>): JsonSchemaNode => {
  const value = memberOf(some["properties"], "value")
  const label = memberOf(value, "$ref") ?? memberOf(value, "title") ?? memberOf(value, "type") ?? "unknown"
  const name = String(label).replace("#/$defs/", "")
  const anyOf = [
    { ...none, description: "NoneEncoded" },
    { ...some, description: `SomeEncoded<${name}>` }
  ]
  return { anyOf, description: `OptionEncoded<${name}>` }
}

/** The tag of a tagged class is listed after its fields. */
const withTagLast = (ast: SchemaAST.AST): SchemaAST.AST => {
  if (ast._tag !== "Objects") return ast
  const [first, ...others] = ast.propertySignatures
  if (first?.name !== "_tag" || first.type.context?.constructorDefault === undefined) return ast
  return new SchemaAST.Objects([...others, first], ast.indexSignatures, ast.annotations, ast.checks, ast.encoding)
}

interface Mode {
  /** The node is the body of a definition, so the names of the schemas that it refines are not used. */
  readonly isDefinition?: boolean
  /** The node is the value of a property, where undefined means absent. */
  readonly isProperty?: boolean
}

export class JsonSchemaWriter {
  /** The patterns that had flags. */
  readonly flaggedPatterns = new Set<string>()
  readonly document: JsonSchemaNode
  private readonly definitions = new Map<string, JsonSchemaNode>()

  /** Throws if the encoded side is not JSON. */
  constructor(schema: Schema.Top) {
    const root = this.describe(schema.ast, { path: "", wrappers: wrappersOf(schema) })
    const $defs = Object.fromEntries(this.definitions)
    this.document = { $schema: "http://json-schema.org/draft-07/schema#", ...root, $defs }
  }

  private reference(name: string, define: () => JsonSchemaNode): JsonSchemaNode {
    const reference = { $ref: `#/$defs/${name.replaceAll("~", "~0").replaceAll("/", "~1")}` }
    // The placeholder ends the recursion of a schema that contains itself.
    if (!this.definitions.has(name)) this.definitions.set(name, reference).set(name, define())
    return reference
  }

  private describe(ast: SchemaAST.AST, place: Place, mode: Mode = {}): JsonSchemaNode {
    const link = ast.encoding?.at(-1)
    return link === undefined ? this.checked(ast, flatten(ast.checks), place, mode) : this.transformed(ast, link, place, mode)
  }

  /** Uses the identifier in the annotations, if there is one. */
  private named(annotations: Annotations, place: Place, mode: Mode, write: (mode: Mode) => JsonSchemaNode): JsonSchemaNode {
    const name = annotations?.["identifier"]
    if (typeof name !== "string" || mode.isDefinition || isBranded(place, annotations)) return write(mode)
    return this.reference(name, () => write({ ...mode, isDefinition: true }))
  }

  /** The checks of a transformed schema apply to its decoded values, so they are left out. */
  private transformed(ast: SchemaAST.AST, link: SchemaAST.Link, place: Place, mode: Mode): JsonSchemaNode {
    const all = SchemaAST.resolve(ast)
    // A transformation inherits the annotations of its target, which do not describe the encoded side.
    const annotations = place.wrappers.some((wrapper) => annotationsAt(wrapper, "to") === all) ? undefined : all
    const source = builtInOf(link.to._tag === "String" ? SchemaAST.resolve(link.to) : link.transformation)
    return this.named(annotations, place, mode, (inner) => {
      const documentation = documentationOf(ast, annotations)
      const members = optionMembersOf(ast, link)?.map((member) => this.describe(member, place))
      if (members !== undefined) return documented(optionOf(members), documentation)
      if (source === undefined) {
        const encoded = ast._tag === "Declaration" ? withTagLast(link.to) : link.to
        return documented(this.describe(encoded, place, inner), documentation)
      }
      const isConstrained = annotations !== undefined && flatten(ast.checks).some((check) => keywordsOf(ast, check) !== undefined)
      const name = isEmpty(documentation) && !isConstrained && !isBranded(place, all) ? source.name : source.annotatedName
      if (name !== undefined && !inner.isDefinition) return this.reference(name, () => source.node)
      return { ...source.node, ...documentation }
    })
  }

  /** Each check refines the schema before it, and each can have a name and annotations. */
  private checked(ast: SchemaAST.AST, checks: ReadonlyArray<Check>, place: Place, mode: Mode): JsonSchemaNode {
    const check = checks.at(-1)
    const { annotations } = check ?? ast
    const documentation = documentationOf(ast, annotations)
    const isFormat = check !== undefined && checks.length === 1 && isEmpty(documentation) && !annotations?.["identifier"]
    const builtIn = builtInOf(annotations) ?? (isFormat ? formatOf(check) : undefined)
    if (builtIn !== undefined) {
      const { name, node } = builtIn
      return name === undefined || mode.isDefinition || isBranded(place, annotations) ? node : this.reference(name, () => node)
    }
    return this.named(annotations, place, mode, (inner) => {
      if (check === undefined) return documented(this.structure(ast, place, inner), documentation)
      const node = this.checked(ast, checks.slice(0, -1), place, inner)
      const keywords = keywordsOf(ast, check) ?? ownKeywordsOf(check, node)
      const flagged = flaggedPatternOf(check)
      if (flagged !== undefined) this.flaggedPatterns.add(flagged)
      return keywords === undefined ? node : constrained(node, documentation, keywords)
    })
  }

  private structure(ast: SchemaAST.AST, place: Place, mode: Mode): JsonSchemaNode {
    switch (ast._tag) {
      case "String":
      case "Number":
      case "Boolean":
      case "Null":
        return { type: ast._tag.toLowerCase() }
      case "Never":
        return never
      case "Any":
        return anything("any")
      case "Unknown":
        return anything("unknown")
      case "Void":
        return anything("void")
      case "ObjectKeyword":
        return {
          anyOf: objectOrArray,
          description: "an object in the TypeScript meaning, i.e. the `object` type",
          title: "object"
        }
      case "Literal":
        if (typeof ast.literal === "bigint") break
        return { type: typeof ast.literal, enum: [ast.literal] }
      case "Enum": {
        const anyOf = ast.enums.map(([title, value]) => ({ type: typeof value, title, enum: [value] }))
        return anyOf.length === 0 ? never : { $comment: "/schemas/enums", anyOf }
      }
      case "TemplateLiteral": {
        const { pattern, title } = templateOf(ast)
        return { type: "string", title, description: "a template literal", pattern: `^${pattern}$` }
      }
      case "Arrays":
        return this.array(ast, place)
      case "Objects":
        return this.object(ast, place)
      case "Union": {
        const inner = { isProperty: mode.isProperty === true }
        return unionOf(ast.types.map((member, index) => this.describe(member, placeIn(place, "members", index), inner)))
      }
      case "Suspend": {
        const body = ast.thunk()
        if (mode.isDefinition || SchemaAST.resolveIdentifier(body) !== undefined) return this.describe(body, place, mode)
        throw new Error(`the suspended schema at ${place.path || "/"} needs an identifier annotation`)
      }
      case "Undefined":
        if (mode.isProperty) return never
        break
      case "Declaration":
        if (["Json", "MutableJson"].includes(representationOf(ast))) {
          return anything("unknown")
        }
    }
    const expected = ast.annotations?.["expected"] ?? SchemaAST.resolveIdentifier(ast) ?? ast._tag
    throw new Error(
      `the value at ${place.path || "/"} (${expected}) is not encoded as JSON. Use a schema such as Schema.DateFromString, or Schema.toCodecJson`
    )
  }

  /** An element or a property, with the annotations of its key. */
  private member(ast: SchemaAST.AST, place: Place, mode: Mode = {}): JsonSchemaNode {
    const annotations = { ...encodedOf(ast).context?.annotations, ...ast.context?.annotations }
    return documented(this.describe(ast, place, mode), documentationOf(ast, annotations))
  }

  private array({ elements, rest }: SchemaAST.Arrays, place: Place): JsonSchemaNode {
    if (rest.length > 1) throw new Error(`the tuple at ${place.path || "/"} has elements after its rest`)
    const items = elements.map((element, index) =>
      this.member(element, element === rest[0] ? placeIn(place, "value") : placeIn(place, "elements", index))
    )
    const others = rest.length === 0 ? undefined : this.member(rest[0], placeIn(place, "value"))
    if (items.length === 0) return { type: "array", ...(others === undefined ? { maxItems: 0 } : { items: others }) }
    const minItems = elements.filter((element) => encodedOf(element).context?.isOptional !== true).length
    return elements.every((element) => element === rest[0])
      ? { type: "array", minItems, items: others }
      : { type: "array", minItems, items, additionalItems: others ?? false }
  }

  private object({ indexSignatures, propertySignatures }: SchemaAST.Objects, place: Place): JsonSchemaNode {
    if (propertySignatures.length + indexSignatures.length === 0) return { $id: "/schemas/%7B%7D", anyOf: objectOrArray }
    // The keywords cannot say that several signatures each apply to their own keys.
    const others = indexSignatures.length === 1 ? this.indexed(indexSignatures[0], place) : { additionalProperties: true }
    const required: Array<string> = []
    const properties = propertySignatures.map(({ name, type }) => {
      if (typeof name === "symbol") throw new Error(`the struct at ${place.path || "/"} has a symbol as a key`)
      if (encodedOf(type).context?.isOptional !== true && !mayBeUndefined(type)) required.push(String(name))
      return [name, this.member(type, placeIn(place, "fields", name), { isProperty: true })]
    })
    return { type: "object", required, properties: Object.fromEntries(properties), ...others }
  }

  private indexed({ parameter, type }: SchemaAST.IndexSignature, place: Place): JsonSchemaNode {
    const values = this.describe(type, placeIn(place, "value"), { isProperty: true })
    const key = encodedOf(parameter)
    if (key._tag === "TemplateLiteral") {
      return { patternProperties: { "": values }, propertyNames: { type: "string", pattern: `^${templateOf(key).pattern}$` } }
    }
    if (key._tag === "Symbol" || (key._tag === "String" && key.checks !== undefined)) {
      const wrappers = wrappersOf(place.wrappers.map((wrapper) => memberOf(wrapper, "key")).find(Predicate.isNotUndefined))
      return { patternProperties: { "": values }, propertyNames: this.describe(key, { ...place, wrappers }) }
    }
    return { additionalProperties: isNever(values) ? false : values }
  }
}
