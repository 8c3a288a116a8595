/**
 * The JSON Schema keywords, names and wording for the schemas and checks that Effect provides.
 *
 * All of it is frozen. A registry counts a schema with another title or description as another version, so a change here would give every
 * existing subject a new one. `test/record/registeredSchemas.golden.txt` has the texts.
 */
import * as Predicate from "effect/Predicate"
import * as Schema from "effect/Schema"
import * as SchemaAST from "effect/SchemaAST"

export type JsonSchemaNode = Readonly<Record<string, unknown>>

/** A schema that is written in a fixed form. With a name, that form goes into `$defs`. */
export interface BuiltIn {
  readonly name?: string
  /** The name that it has once it is annotated or branded. Without one, it is then written in place. */
  readonly annotatedName?: string
  readonly node: JsonSchemaNode
}

const text = (description: string, title?: string) => ({ type: "string", description, ...(title && { title }) })
const encodedAs = (type: string, target: string) => ({ type, description: `a ${type} to be decoded into a ${target}` })
const utf8From = (encoding: string) =>
  text(`A string that is interpreted as being ${encoding}-encoded and will be decoded into a UTF-8 string`)

const integer = { type: "integer", description: "an integer", title: "int" }
const finite = { description: "a finite number", title: "finite" }
const nonEmpty = { description: "a non empty string", title: "nonEmptyString", minLength: 1 }
const trimmed = {
  description: "a string with no leading or trailing whitespace",
  title: "trimmed",
  pattern: "^\\S[\\s\\S]*\\S$|^\\S$|^$"
}
const character = { description: "a single character", title: "length(1)", minLength: 1, maxLength: 1 }

const checkedSchemas = (): ReadonlyArray<readonly [Schema.Top, string, JsonSchemaNode]> => [
  [Schema.Int, "Int", integer],
  [Schema.Natural, "NonNegativeInt", { ...integer, minimum: 0 }],
  [Schema.Finite, "Finite", { type: "number", ...finite }],
  [Schema.NonEmptyString, "NonEmptyString", { type: "string", ...nonEmpty }],
  [Schema.Trimmed, "Trimmed", { type: "string", ...trimmed }],
  [Schema.Char, "Char", { type: "string", ...character }]
]

const transformedSchemas = (): ReadonlyArray<readonly [Schema.Top, BuiltIn]> => [
  [Schema.DateFromString, { name: "Date", annotatedName: "DateFromString", node: encodedAs("string", "Date") }],
  [Schema.DateFromMillis, { name: "DateFromNumber", node: encodedAs("number", "Date") }],
  [Schema.DateTimeUtcFromString, { name: "DateTimeUtc", node: encodedAs("string", "DateTime.Utc") }],
  [Schema.DateTimeUtcFromMillis, { name: "DateTimeUtcFromNumber", node: encodedAs("number", "DateTime.Utc") }],
  [Schema.DateTimeZonedFromString, { name: "DateTimeZoned", node: encodedAs("string", "DateTime.Zoned") }],
  [Schema.TimeZoneFromString, { name: "TimeZone", node: encodedAs("string", "TimeZone") }],
  [Schema.TimeZoneNamedFromString, { name: "TimeZoneNamed", node: encodedAs("string", "TimeZone.Named") }],
  [Schema.BigIntFromString, { name: "BigInt", node: encodedAs("string", "bigint") }],
  [Schema.BigDecimalFromString, { name: "BigDecimal", node: encodedAs("string", "BigDecimal") }],
  [Schema.NumberFromString, { name: "NumberFromString", node: encodedAs("string", "number") }],
  [Schema.FiniteFromString, { name: "NumberFromString", node: encodedAs("string", "number") }],
  [Schema.URLFromString, { name: "URL", node: encodedAs("string", "URL") }],
  [Schema.Uint8ArrayFromBase64, { name: "Uint8ArrayFromBase64", node: encodedAs("string", "Uint8Array") }],
  [Schema.Uint8ArrayFromBase64Url, { name: "Uint8ArrayFromBase64Url", node: encodedAs("string", "Uint8Array") }],
  [Schema.Uint8ArrayFromHex, { name: "Uint8ArrayFromHex", node: encodedAs("string", "Uint8Array") }],
  [Schema.StringFromBase64, { name: "StringFromBase64", node: utf8From("Base64") }],
  [Schema.StringFromBase64Url, { name: "StringFromBase64Url", node: utf8From("Base64Url") }],
  [Schema.StringFromHex, { name: "StringFromHex", node: utf8From("Hex") }],
  [Schema.StringFromUriComponent, { name: "StringFromUriComponent", node: utf8From("UriComponent") }],
  [Schema.Trim, { name: "Trim", node: text("a string that will be trimmed") }],
  [Schema.fromJsonString(Schema.Unknown), { node: { type: "string", contentMediaType: "application/json" } }],
  [
    Schema.DurationFromMillis,
    {
      name: "DurationFromMillis",
      node: {
        type: "number",
        description: "a non-negative number to be decoded into a Duration",
        title: "nonNegative",
        minimum: 0
      }
    }
  ]
]

const uuid: BuiltIn = {
  name: "UUID",
  node: {
    ...text("a Universally Unique Identifier"),
    format: "uuid",
    pattern: "^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$"
  }
}
const ulid: BuiltIn = { name: "ULID", node: text("a Universally Unique Lexicographically Sortable Identifier") }

/** Effect copies a node whenever it becomes optional or gets a check, but the copy keeps these objects. So they identify a schema. */
const indexBuiltIns = (): ReadonlyMap<object | undefined, BuiltIn> =>
  new Map([
    ...checkedSchemas().map(([{ ast }, name, node]): [object | undefined, BuiltIn] => [SchemaAST.resolve(ast), { name, node }]),
    ...transformedSchemas().map(([{ ast }, builtIn]): [object | undefined, BuiltIn] => {
      const link = ast.encoding?.at(-1)
      // Each has a string of its own, which survives `Schema.toEncoded`. The numbers are shared.
      return [link?.to._tag === "String" ? SchemaAST.resolve(link.to) : link?.transformation, builtIn]
    })
  ])

let builtIns: ReturnType<typeof indexBuiltIns> | undefined

/** The key is the annotations of a node or a check, or a transformation. */
export const builtInOf = (key: object | undefined): BuiltIn | undefined => key && (builtIns ??= indexBuiltIns()).get(key)

const kindOf = (check: SchemaAST.Check<never>): string | undefined =>
  check.annotations?.representation?.id.replace("effect/schema/", "")

/** The formats of identifiers, which Effect has as checks. */
export const formatOf = (check: SchemaAST.Check<never>): BuiltIn | undefined => {
  const kind = kindOf(check)
  return kind === "isUUID" || kind === "isGUID" ? uuid : kind === "isULID" ? ulid : undefined
}

const argumentsOf = (check: SchemaAST.Check<never>): Readonly<Record<PropertyKey, unknown>> => {
  const payload = check.annotations?.representation?.payload
  return Predicate.isObject(payload) ? payload : {}
}

const bounds = {
  isGreaterThan: ["exclusiveMinimum", "greaterThan", "greater than", "positive", "positive"],
  isGreaterThanOrEqualTo: ["minimum", "greaterThanOrEqualTo", "greater than or equal to", "nonNegative", "non-negative"],
  isLessThan: ["exclusiveMaximum", "lessThan", "less than", "negative", "negative"],
  isLessThanOrEqualTo: ["maximum", "lessThanOrEqualTo", "less than or equal to", "nonPositive", "non-positive"]
} as const

const numberKeywords = (check: SchemaAST.Check<never>): JsonSchemaNode | undefined => {
  const [kind, given] = [kindOf(check), argumentsOf(check)]
  switch (kind) {
    case "isInt":
      return integer
    case "isFinite":
      return finite
    case "isGreaterThan":
    case "isGreaterThanOrEqualTo":
    case "isLessThan":
    case "isLessThanOrEqualTo": {
      const [keyword, title, relation, zeroTitle, zeroAdjective] = bounds[kind]
      const bound = given[keyword]
      return bound === 0
        ? { description: `a ${zeroAdjective} number`, title: zeroTitle, [keyword]: 0 }
        : { description: `a number ${relation} ${bound}`, title: `${title}(${bound})`, [keyword]: bound }
    }
    case "isBetween": {
      const { exclusiveMaximum, exclusiveMinimum, maximum, minimum } = given
      return {
        description: `a number between ${minimum} and ${maximum}`,
        title: `between(${minimum}, ${maximum})`,
        [exclusiveMinimum ? "exclusiveMinimum" : "minimum"]: minimum,
        [exclusiveMaximum ? "exclusiveMaximum" : "maximum"]: maximum
      }
    }
    case "isMultipleOf": {
      const multipleOf = Math.abs(Number(given["divisor"]))
      return { description: `a number divisible by ${multipleOf}`, title: `multipleOf(${multipleOf})`, multipleOf }
    }
    default:
      return undefined
  }
}

export const escapePattern = (literal: string): string => literal.replace(/[/\\^$*+?.()|[\]{}]/g, "\\$&")

const containing = (title: string, relation: string, part: unknown, before: string, after: string): JsonSchemaNode => {
  const [literal, quoted] = [String(part), JSON.stringify(part)]
  // An unescaped dot or slash still matches itself, and registered patterns have them so.
  const pattern = before + (/[\\^$*+?()|[\]{}]/.test(literal) ? escapePattern(literal) : literal) + after
  return { description: `a string ${relation} ${quoted}`, title: `${title}(${quoted})`, pattern }
}

const stringKeywords = (check: SchemaAST.Check<never>): JsonSchemaNode | undefined => {
  const { includes, maximum, maxLength, minimum, minLength, source, endsWith, startsWith } = argumentsOf(check)
  switch (kindOf(check)) {
    case "isMinLength":
      return check.annotations?.representation === Schema.NonEmptyString.ast.checks?.[0].annotations?.representation
        ? nonEmpty
        : { description: `a string at least ${minLength} character(s) long`, title: `minLength(${minLength})`, minLength }
    case "isMaxLength":
      return { description: `a string at most ${maxLength} character(s) long`, title: `maxLength(${maxLength})`, maxLength }
    case "isBetweenLength": {
      const lengths = { minLength: minimum, maxLength: maximum }
      if (minimum !== maximum) {
        const description = `a string at least ${minimum} character(s) and at most ${maximum} character(s) long`
        return { description, title: `length({ min: ${minimum}, max: ${maximum})`, ...lengths }
      }
      return minimum === 1
        ? character
        : { description: `a string ${minimum} character(s) long`, title: `length(${minimum})`, ...lengths }
    }
    case "isPattern":
      return { description: `a string matching the pattern ${source}`, pattern: source }
    case "isStartingWith":
      return containing("startsWith", "starting with", startsWith, "^", "")
    case "isEndingWith":
      return containing("endsWith", "ending with", endsWith, "^.*", "$")
    case "isIncluding":
      return containing("includes", "including", includes, ".*", ".*")
    case "isTrimmed":
      return trimmed
    case "isLowercased":
      return { description: "a lowercase string", title: "lowercased", pattern: "^[^A-Z]*$" }
    case "isUppercased":
      return { description: "an uppercase string", title: "uppercased", pattern: "^[^a-z]*$" }
    case "isCapitalized":
      return { description: "a capitalized string", title: "capitalized", pattern: "^[^a-z]?.*$" }
    case "isUncapitalized":
      return { description: "a uncapitalized string", title: "uncapitalized", pattern: "^[^A-Z]?.*$" }
    default:
      return formatOf(check)?.node
  }
}

const arrayKeywords = (check: SchemaAST.Check<never>): JsonSchemaNode | undefined => {
  const { maximum, maxLength, minimum, minLength } = argumentsOf(check)
  switch (kindOf(check)) {
    case "isMinLength":
      return { description: `an array of at least ${minLength} item(s)`, title: `minItems(${minLength})`, minItems: minLength }
    case "isMaxLength":
      return { description: `an array of at most ${maxLength} item(s)`, title: `maxItems(${maxLength})`, maxItems: maxLength }
    case "isBetweenLength": {
      const counts = { minItems: minimum, maxItems: maximum }
      return minimum === maximum
        ? { description: `an array of exactly ${minimum} item(s)`, title: `itemsCount(${minimum})`, ...counts }
        : counts
    }
    default:
      return undefined
  }
}

/** Undefined for a check that has no keywords here. Leaving a check out only makes the JSON Schema accept more. */
export const keywordsOf = ({ _tag }: SchemaAST.AST, check: SchemaAST.Check<never>): JsonSchemaNode | undefined => {
  if (_tag === "Number") return numberKeywords(check)
  if (_tag === "Arrays") return arrayKeywords(check)
  return _tag === "String" || _tag === "TemplateLiteral" ? stringKeywords(check) : undefined
}

/** The source of a check's pattern, if its meaning depends on its flags. JSON Schema has no flags. */
export const flaggedPatternOf = (check: SchemaAST.Check<never>): string | undefined => {
  const { flags, source } = argumentsOf(check)
  if (typeof flags !== "string" || typeof source !== "string") return undefined
  const dependsOnCase = flags.includes("i") && /[a-z]/i.test(source.replace(/a-([a-z])A-\1/gi, ""))
  return dependsOnCase || /[msuv]/.test(flags) ? source : undefined
}

interface TemplatePart {
  readonly title: string
  readonly pattern: string
}

const templatePartOf = (part: SchemaAST.AST): TemplatePart => {
  switch (part._tag) {
    case "Literal":
      return { title: JSON.stringify(String(part.literal)), pattern: escapePattern(String(part.literal)) }
    case "Number":
      return { title: "number", pattern: "[+-]?\\d*\\.?\\d+(?:[Ee][+-]?\\d+)?" }
    case "TemplateLiteral":
      return templateOf(part)
    case "Union": {
      const members = part.types.map(templatePartOf)
      return { title: members.map(({ title }) => title).join(" | "), pattern: `(${members.map((one) => one.pattern).join("|")})` }
    }
    default:
      return { title: "string", pattern: "[\\s\\S]*?" }
  }
}

/** The pattern has no anchors. */
export const templateOf = ({ parts }: SchemaAST.TemplateLiteral): TemplatePart => {
  const encoded = parts.map(SchemaAST.toEncoded)
  const titles = encoded.map((part) => (part._tag === "Literal" ? String(part.literal) : `\${${templatePartOf(part).title}}`))
  return { title: `\`${titles.join("")}\``, pattern: encoded.map((part) => templatePartOf(part).pattern).join("") }
}
