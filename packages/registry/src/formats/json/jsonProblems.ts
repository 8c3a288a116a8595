/**
 * Why a reader's JSON Schema may refuse a value that a writer's accepts. The general question cannot be decided, so a keyword that is not
 * understood must be equal in both. Unless it is strict, a writer is taken not to write properties that it does not declare.
 */
import { type Json, stableJson } from "@effectmq/schemas/json/StableJson"
import { below, Comparison, type Fields, own, problem } from "../../payloads/values.js"
import { multipleTest } from "./ExactNumbers.js"
import { anything, joined, listOf, merged, nodeOf, nothing, propertiesOf, targetOf, typesOf, valuesOf } from "./JsonNodes.js"

type Problems = ReadonlyArray<string>
type Take = (steps: number) => void

const lowerBounds = {
  number: ["minimum", "exclusiveMinimum"],
  string: ["minLength"],
  array: ["minItems"],
  object: ["minProperties"]
}
const upperBounds = {
  number: ["maximum", "exclusiveMaximum"],
  string: ["maxLength"],
  array: ["maxItems"],
  object: ["maxProperties"]
}
const opaque = {
  any: ["not", "if", "then", "else", "$ref", "$dynamicRef", "$recursiveRef"],
  number: [],
  string: ["pattern"],
  array: ["contains", "minContains", "maxContains", "unevaluatedItems"],
  object: ["patternProperties", "propertyNames", "dependencies", "dependentRequired", "dependentSchemas", "unevaluatedProperties"]
}

const textOf = (value: unknown): string => (value === undefined ? "" : stableJson(value as Json))
const narrowed = (keyword: string, reader: Fields): Problems =>
  problem(`the reader's ${keyword} ${textOf(reader[keyword]).slice(0, 100)} is new or narrower`)

/** The keywords on which the meaning of another depends. */
const companions: Readonly<Record<string, ReadonlyArray<string>>> = {
  contains: ["minContains"],
  unevaluatedItems: ["items", "prefixItems", "additionalItems", "allOf"]
}

/** With the subschemas that it refers to, since equal references can lead to changed ones. */
const resolvedTextOf = (value: unknown, take: Take): string => {
  const reached = new Set([value])
  for (const node of reached) {
    if (typeof node !== "object" || node === null) continue
    take(1 + (Object.keys(node).length >> 3))
    for (const child of [targetOf(node), ...Object.values(node)]) if (typeof child === "object") reached.add(child)
  }
  const referred = new Set([...reached].map(targetOf))
  const texts = [value, ...referred].map((one) => {
    const text = textOf(one)
    take(text.length >> 6)
    return text
  })
  return texts.join()
}

const isSame = (reader: Fields, writer: Fields, key: string, take: Take): boolean =>
  resolvedTextOf(reader[key], take) === resolvedTextOf(writer[key], take)

const changedAmong = (keywords: ReadonlyArray<string>, reader: Fields, writer: Fields, take: Take): Problems =>
  keywords.flatMap((key) =>
    reader[key] === undefined || [key, ...(companions[key] ?? [])].every((one) => isSame(reader, writer, one, take))
      ? []
      : narrowed(key, reader)
  )

const boundProblems = (keywords: ReadonlyArray<string>, sign: 1 | -1, reader: Fields, writer: Fields): Problems =>
  keywords.flatMap((keyword) => {
    const bound = reader[keyword]
    // Draft 4 has a flag for an exclusive bound.
    if (typeof bound !== "number") return bound === true && writer[keyword] !== true ? narrowed(keyword, reader) : []
    const isExclusive = (key: string) => key.startsWith("exclusive")
    const implies = (key: string) => {
      const other = writer[key]
      return (
        typeof other === "number" &&
        (sign * other > sign * bound || (other === bound && (isExclusive(key) || !isExclusive(keyword))))
      )
    }
    return keywords.some(implies) || (keyword.startsWith("min") && keyword !== "minimum" && bound === 0)
      ? []
      : narrowed(keyword, reader)
  })

const compared = [...Object.values(opaque).flat(), "enum", "const", "required"]
const widths = new WeakMap<Fields, number>()

/** The work of comparing a node's own keywords. */
const widthOf = (node: Fields): number => {
  let width = widths.get(node)
  if (width === undefined) {
    const members = Object.keys(propertiesOf(node)).length + itemsOf(node).first.length
    width = 4 + members + (compared.reduce((sum, keyword) => sum + textOf(node[keyword]).length, 0) >> 4)
    widths.set(node, width)
  }
  return width
}

const branchesOf = (node: Fields): ReadonlyArray<unknown> | undefined =>
  (node["anyOf"] ?? node["oneOf"]) as Array<unknown> | undefined

const itemsOf = (node: Fields): { readonly first: ReadonlyArray<unknown>; readonly rest: unknown } =>
  Array.isArray(node["items"])
    ? { first: node["items"], rest: node["additionalItems"] }
    : { first: listOf(node["prefixItems"]), rest: node["items"] }

/** The subschema for properties that are not declared. */
const restOf = (node: Fields): unknown =>
  node["additionalProperties"] ??
  (["allOf", "anyOf", "oneOf", "dependentSchemas"].some((key) => key in node) ? undefined : node["unevaluatedProperties"])

class JsonComparison {
  private readonly comparison = new Comparison<Fields>()
  private readonly casesByNode = new Map<Fields, ReadonlyArray<Fields>>()
  /** For a case of a writer's `oneOf`: its own branch, then all branches. */
  private readonly branchesByCase = new Map<Fields, ReadonlyArray<unknown>>()
  private readonly take = (steps: number) => this.comparison.take(steps)

  constructor(private readonly isStrict: boolean) {}

  of(readerSchema: unknown, writerSchema: unknown): Problems {
    const [reader, writer] = [nodeOf(readerSchema), joined(nodeOf(writerSchema), this.take)]
    if (reader === anything || writer === nothing) return []
    if (reader === nothing) return problem("the reader does not allow it")
    return this.comparison.of(reader, writer, () => {
      const cases = this.casesOf(writer)
      if (cases !== undefined) return cases.flatMap((one) => this.of(reader, one))
      const ofChoice = (keyword: string): Problems => {
        const results = listOf(reader[keyword]).map((branch) => this.of(branch, writer))
        return results.length === 0 ? [] : results.reduce((best, one) => (one.length < best.length ? one : best))
      }
      return [
        ...ofChoice("anyOf"),
        ...ofChoice("oneOf"),
        ...this.ofOneOf(reader, writer),
        ...listOf(reader["allOf"]).flatMap((part) => this.of(part, writer)),
        ...this.ofKeywords(reader, writer)
      ]
    })
  }

  /** A value that two branches of `oneOf` accept is refused, so a branch that is new or changed must exclude the writer's values. */
  private ofOneOf(reader: Fields, writer: Fields): Problems {
    const branches = listOf(reader["oneOf"])
    const [chosen, ...siblings] = this.branchesByCase.get(writer) ?? []
    const isUnchanged = (branch: unknown) => siblings.some((old) => old !== chosen && this.of(old, branch).length === 0)
    const overlapping = branches.filter((branch) => !this.areDisjoint(branch, writer) && !isUnchanged(branch))
    return overlapping.length > 1 ? problem("more than one branch of the reader's oneOf may accept it") : []
  }

  /** True only where it is certain: by their types, their values, or those of a property that one of them requires. */
  private areDisjoint(left: unknown, right: unknown, isTop = true): boolean {
    const [one, other] = [left, right].map((schema) => joined(nodeOf(schema), this.take))
    this.take(widthOf(one) + widthOf(other))
    const [types, otherTypes] = [one, other].map((node) => typesOf(node)?.map((type) => (type === "integer" ? "number" : type)))
    if (types !== undefined && otherTypes?.some((type) => types.includes(type)) === false) return true
    const values = valuesOf(one) && new Set(valuesOf(one)?.map(textOf))
    if (values !== undefined && valuesOf(other)?.some((value) => values.has(textOf(value))) === false) return true
    if (!isTop || (types?.join() !== "object" && otherTypes?.join() !== "object")) return false
    const excludes = (requiring: Fields, node: Fields, mayOmit: boolean) =>
      listOf(requiring["required"]).some((name) => {
        const [wanted, declared] = [requiring, node].map((each) => own(propertiesOf(each), String(name)))
        if (declared !== undefined) return this.areDisjoint(wanted, declared, false)
        const isAbsent = mayOmit && !listOf(node["required"]).includes(name)
        return node["patternProperties"] === undefined && (isAbsent || node["additionalProperties"] === false)
      })
    return excludes(one, other, !this.isStrict) || excludes(other, one, false)
  }

  /** The alternatives of a writer, each of which the reader must take. */
  private casesOf(writer: Fields): ReadonlyArray<Fields> | undefined {
    const branches = branchesOf(writer)
    const types = writer["type"]
    if (branches === undefined && (!Array.isArray(types) || valuesOf(writer) !== undefined)) return undefined
    if (!this.casesByNode.has(writer)) {
      const { anyOf: _any, oneOf: _one, ...rest } = writer
      const cases =
        branches?.map((branch) => merged([rest, joined(nodeOf(branch), this.take)], this.take)) ??
        listOf(types).map((type) => ({ ...writer, type }))
      for (const [at, one] of cases.entries()) {
        const origin =
          branches !== undefined && branches === writer["oneOf"] ? [branches[at], ...branches] : this.branchesByCase.get(writer)
        this.take((origin?.length ?? 0) >> 4)
        if (origin !== undefined) this.branchesByCase.set(one, origin)
      }
      this.casesByNode.set(writer, cases)
    }
    return this.casesByNode.get(writer)
  }

  private ofKeywords(reader: Fields, writer: Fields): Problems {
    this.take(widthOf(reader) + widthOf(writer))
    const [read, written] = [typesOf(reader), typesOf(writer)]
    const isRead = (type: string) => read === undefined || read.includes(type) || (type === "integer" && read.includes("number"))
    if (!(written ?? ["any type"]).every(isRead)) {
      return problem(`${written?.join(" or ") ?? "any type"} cannot be read as ${read?.join(" or ")}`)
    }
    const problems = [...changedAmong(opaque.any, reader, writer, this.take)]
    const allowed = valuesOf(reader) && new Set(valuesOf(reader)?.map(textOf))
    if (allowed !== undefined) {
      const missing = (valuesOf(writer)?.map(textOf) ?? ["other values"]).filter((value) => !allowed.has(value))
      if (missing.length > 0) problems.push(...problem(`the reader's enum lacks ${missing.slice(0, 10).join(", ")}`))
    }
    for (const type of ["number", "string", "array", "object"] as const) {
      if (written?.some((one) => one === type || (one === "integer" && type === "number")) === false) continue
      problems.push(
        ...boundProblems(lowerBounds[type], 1, reader, writer),
        ...boundProblems(upperBounds[type], -1, reader, writer),
        ...changedAmong(opaque[type], reader, writer, this.take),
        ...(type === "object" ? this.ofObjects(reader, writer) : type === "array" ? this.ofArrays(reader, writer) : [])
      )
      const step = type === "number" ? reader["multipleOf"] : undefined
      const own = writer["multipleOf"] ?? (written?.includes("number") === false ? 1 : undefined)
      const isMultiple = (of: number) => typeof own === "number" && multipleTest(of, this.comparison)(own)
      if (typeof step === "number" && !isMultiple(step)) {
        problems.push(...narrowed("multipleOf", reader))
      }
    }
    return problems
  }

  private ofArrays(reader: Fields, writer: Fields): Problems {
    const [read, written] = [itemsOf(reader), itemsOf(writer)]
    const positions = Array.from({ length: Math.max(read.first.length, written.first.length) }, (_, at) =>
      below(String(at), this.of(read.first[at] ?? read.rest, written.first[at] ?? written.rest))
    )
    const unique = reader["uniqueItems"] === true && writer["uniqueItems"] !== true ? narrowed("uniqueItems", reader) : []
    return [...positions.flat(), ...below("*", this.of(read.rest, written.rest)), ...unique]
  }

  private ofObjects(reader: Fields, writer: Fields): Problems {
    const [read, written] = [propertiesOf(reader), propertiesOf(writer)]
    const [readRest, writtenRest] = [restOf(reader), restOf(writer)]
    const required = new Set(listOf(writer["required"]))
    const newlyRequired = listOf(reader["required"])
      .map(String)
      .filter((name) => !required.has(name))
    const patterns = Object.values(writer["patternProperties"] ?? {})
    const lostPatterns = reader["patternProperties"] === undefined ? patterns : []
    this.take(patterns.length * (1 + Object.keys(read).length))
    const isOpen = (writtenRest ?? true) === true
    const ofProperty = (name: string): Problems => {
      const declared = own(written, name)
      // The writer may have allowed this name by a pattern.
      const patterned = declared === undefined ? patterns.flatMap((one) => this.of(own(read, name), one)) : []
      if (patterned.length > 0 && (!isOpen || this.isStrict)) return patterned
      if (declared !== undefined) return this.of(own(read, name) ?? readRest, declared)
      if (!isOpen) return this.of(own(read, name), writtenRest)
      const mayClash = this.isStrict && this.of(own(read, name), true).length > 0
      return mayClash ? problem("the writer's object is open, so it may have written this property with any type") : []
    }
    return [
      ...newlyRequired.flatMap((name) =>
        below(name, problem("the reader requires it, and the writer does not; validation does not fill in a default"))
      ),
      ...Object.keys({ ...read, ...written }).flatMap((name) => below(name, ofProperty(name))),
      ...[writtenRest, ...lostPatterns].flatMap((rest) => below("*", this.of(readRest, rest)))
    ]
  }
}

export const jsonProblems = (reader: unknown, writer: unknown, isStrict: boolean): Problems =>
  new JsonComparison(isStrict).of(reader, writer)
