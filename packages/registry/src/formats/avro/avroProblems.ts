/**
 * Why a reader's schema cannot resolve what a writer's wrote [Avro 1.12, Schema Resolution].
 */
import { below, Comparison, problem } from "../../payloads/values.js"
import { type AvroType, nameOf, widthOf } from "./AvroType.js"

const promotions: Readonly<Record<string, ReadonlyArray<string>>> = {
  int: ["long", "float", "double"],
  long: ["float", "double"],
  float: ["double"],
  string: ["bytes"],
  bytes: ["string"]
}

const unqualified = (name: string): string => name.slice(name.lastIndexOf(".") + 1)

const matches = (reader: AvroType, writer: AvroType): boolean => {
  if (reader.kind !== writer.kind) return promotions[writer.kind]?.includes(reader.kind) === true
  return !("name" in reader) || [reader.name, ...reader.aliases].map(unqualified).includes(unqualified(nameOf(writer)))
}

export const avroProblems = (
  reader: AvroType,
  writer: AvroType,
  comparison = new Comparison<AvroType>()
): ReadonlyArray<string> =>
  comparison.of(reader, writer, () => {
    const compare = (readerPart: AvroType, writerPart: AvroType) => avroProblems(readerPart, writerPart, comparison)
    if (writer.kind === "union") return writer.branches.flatMap((branch) => compare(reader, branch))
    if (reader.kind === "union") {
      comparison.take(
        reader.branches.reduce((sum, branch) => sum + 1 + ("aliases" in branch ? branch.aliases.length : 0), 0) >> 2
      )
      const results = reader.branches.filter((branch) => matches(branch, writer)).map((branch) => compare(branch, writer))
      if (results.length === 0) return problem(`the reader's union lacks ${nameOf(writer)}`)
      return results.some(({ length }) => length === 0) ? [] : results[0]
    }
    comparison.take((widthOf(reader) + widthOf(writer)) >> 2)
    if (!matches(reader, writer)) return problem(`${nameOf(writer)} cannot be read as ${nameOf(reader)}`)
    if ("of" in reader && "of" in writer) return below("*", compare(reader.of, writer.of))
    if (reader.kind === "fixed" && writer.kind === "fixed" && reader.size !== writer.size) {
      return problem(`${writer.size} fixed bytes cannot be read as ${reader.size}`)
    }
    if (reader.kind === "enum" && writer.kind === "enum" && reader.default === undefined) {
      const known = new Set(reader.symbols)
      const missing = writer.symbols.filter((symbol) => !known.has(symbol))
      return missing.length === 0 ? [] : problem(`the reader's enum lacks ${missing.join(", ")} and has no default`)
    }
    if (reader.kind !== "record" || writer.kind !== "record") return []
    const written = new Map(writer.fields.map((field) => [field.name, field.type]))
    return reader.fields.flatMap((field) => {
      const type = [field.name, ...field.aliases].map((name) => written.get(name)).find((found) => found !== undefined)
      if (type !== undefined) return below(field.name, compare(field.type, type))
      return field.default === undefined ? below(field.name, problem("the writer lacks this field, and it has no default")) : []
    })
  })

const logicalOf = (type: AvroType): string =>
  "logical" in type && type.logical ? `${type.logical.name} ${type.logical.scale}` : ""

/** The pairs of a writer's and a reader's type whose encodings are the same. */
const widenings: ReadonlySet<string> = new Set(["int long", "string bytes"])

/** Why the writer's bytes would mean something else if they were decoded by the reader's schema alone, without resolution. */
export const avroLayoutProblems = (
  reader: AvroType,
  writer: AvroType,
  comparison = new Comparison<AvroType>()
): ReadonlyArray<string> =>
  comparison.of(reader, writer, () => {
    const compare = (readerPart: AvroType, writerPart: AvroType) => avroLayoutProblems(readerPart, writerPart, comparison)
    comparison.take((widthOf(reader) + widthOf(writer)) >> 2)
    const isSameKind = reader.kind === writer.kind || widenings.has(`${writer.kind} ${reader.kind}`)
    const isResized = reader.kind === "fixed" && writer.kind === "fixed" && reader.size !== writer.size
    if (!isSameKind || isResized) return problem(`${nameOf(writer)} is not encoded like ${nameOf(reader)}`)
    if (logicalOf(writer) !== "" && logicalOf(writer) !== logicalOf(reader)) return problem("its logical type has changed")
    if ("of" in reader && "of" in writer) return below("*", compare(reader.of, writer.of))
    if (reader.kind === "enum" && writer.kind === "enum") {
      return writer.symbols.every((symbol, at) => reader.symbols[at] === symbol) ? [] : problem("symbols can only be appended")
    }
    if (reader.kind === "union" && writer.kind === "union") {
      const isKept = writer.branches.every((branch, at) => at < reader.branches.length && matches(reader.branches[at], branch))
      return isKept
        ? writer.branches.flatMap((branch, at) => compare(reader.branches[at], branch))
        : problem("branches can only be appended")
    }
    if (reader.kind !== "record" || writer.kind !== "record") return []
    if (reader.fields.length !== writer.fields.length) return problem("a field was added or removed")
    const writtenNames = new Set(writer.fields.map(({ name }) => name))
    return reader.fields.flatMap(({ aliases, name, type }, at) => {
      const written = writer.fields[at]
      const isSameField = writtenNames.has(name) ? written.name === name : aliases.includes(written.name)
      return below(name, isSameField ? compare(type, written.type) : problem(`its bytes were those of ${written.name}`))
    })
  })
