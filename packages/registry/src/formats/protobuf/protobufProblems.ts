/**
 * Why a reader's `.proto` file cannot read what a writer's wrote. Messages are paired by name and fields by number; adding and removing
 * optional fields is compatible, as the language guide says under "Updating a message type".
 */
import type { DescField, DescFile, DescMessage } from "@bufbuild/protobuf"
import { below, Comparison, problem } from "../../payloads/values.js"
import { isRequired, typeNameOf } from "./printProto.js"

/** Types of one group can be read as each other. */
const groups = ["int32 uint32 int64 uint64 bool enum", "sint32 sint64", "string bytes", "fixed32 sfixed32", "fixed64 sfixed64"]

const groupOf = (field: DescField): string => {
  const name = field.enum === undefined ? typeNameOf(field) : "enum"
  const group = groups.find((one) => one.split(" ").includes(name)) ?? name
  if (field.fieldKind === "map") return `map ${field.mapKey} ${group}`
  // A packed list of numbers cannot be read as one number.
  return field.fieldKind === "list" && field.message === undefined && group !== "string bytes" ? `list ${group}` : group
}

const wordsFor = (field: DescField): string =>
  `${field.fieldKind === "list" ? "repeated " : field.fieldKind === "map" ? "map of " : ""}${typeNameOf(field).replace(/^\./, "")}`

export function* allOf(messages: ReadonlyArray<DescMessage>): Generator<DescMessage> {
  for (const message of messages) {
    yield message
    yield* allOf(message.nestedMessages)
  }
}

const messageProblems = (reader: DescMessage, writer: DescMessage, comparison: Comparison<DescMessage>): ReadonlyArray<string> =>
  comparison.of(reader, writer, () => {
    comparison.take((reader.fields.length + writer.fields.length) >> 2)
    const written = new Map(writer.fields.map((field) => [field.number, field]))
    const read = new Set(reader.fields.map(({ number }) => number))
    const ofField = (field: DescField): ReadonlyArray<string> => {
      const before = written.get(field.number)
      if (isRequired(field) && (before === undefined || !isRequired(before))) return problem("only the reader requires it")
      if (before === undefined) return []
      if (groupOf(field) !== groupOf(before)) {
        return problem(`field ${field.number}: ${wordsFor(before)} cannot be read as ${wordsFor(field)}`)
      }
      // Those of the file itself are compared by name.
      const isImported = field.message !== undefined && field.message.file !== reader.file
      return isImported && before.message !== undefined ? messageProblems(field.message, before.message, comparison) : []
    }
    const ofOneof = ({ fields, name }: DescMessage["oneofs"][number]) => {
      const sources = new Set(fields.flatMap(({ number }) => written.get(number)?.oneof ?? written.get(number) ?? []))
      return sources.size > 1 ? below(name, problem("the writer may set several fields of this oneof")) : []
    }
    const lost = writer.oneofs
      .filter(({ fields }) => fields.some(({ number }) => read.has(number)))
      .flatMap(({ fields }) => fields.filter(({ number }) => !read.has(number)))
    const removed = writer.fields.filter((field) => isRequired(field) && !read.has(field.number))
    return [
      ...removed.flatMap(({ name }) => below(name, problem("the reader lacks this required field"))),
      ...reader.fields.flatMap((field) => below(field.name, ofField(field))),
      ...reader.oneofs.flatMap(ofOneof),
      ...lost.flatMap(({ name }) => below(name, problem("the reader's oneof lacks this field")))
    ]
  })

export const protobufProblems = (reader: DescFile, writer: DescFile): ReadonlyArray<string> => {
  const [readPackage, writtenPackage] = [reader.proto.package, writer.proto.package]
  if (readPackage !== writtenPackage) return [`/: the package "${writtenPackage}" cannot be read as "${readPackage}"`]
  const comparison = new Comparison<DescMessage>()
  const read = new Map(Array.from(allOf(reader.messages), (message) => [message.typeName, message]))
  return [...allOf(writer.messages)].flatMap((message) => {
    const same = read.get(message.typeName)
    return below(
      message.typeName,
      same === undefined ? problem("the reader lacks this message") : messageProblems(same, message, comparison)
    )
  })
}

/** The pairs of a writer's and a reader's type that keep every value. */
const widenings = /^(int32 int64|uint32 u?int64|sint32 sint64|string bytes)$/

const fieldLayoutProblems = (
  reader: DescField,
  writer: DescField,
  comparison: Comparison<DescMessage>
): ReadonlyArray<string> => {
  const changed = problem(`${wordsFor(writer)} cannot be read as ${wordsFor(reader)} without changing values`)
  const isRegrouped = reader.fieldKind === "map" || writer.fieldKind === "map" ? groupOf(reader) !== groupOf(writer) : false
  if (isRegrouped || (writer.fieldKind === "list" && reader.fieldKind !== "list")) return changed
  if (reader.message !== undefined && writer.message !== undefined)
    return layoutProblems(reader.message, writer.message, comparison)
  if (reader.enum !== undefined && writer.enum !== undefined) {
    comparison.take(writer.enum.values.length >> 2)
    const names = new Set(writer.enum.values.map(({ name }) => name))
    const moved = writer.enum.values.find(({ number }) => {
      const name = reader.enum.value[number]?.name
      return name === undefined ? !reader.enum.open : names.has(name) && name !== writer.enum.value[number].name
    })
    return moved === undefined ? [] : problem(`the value ${moved.name} was removed or has another number`)
  }
  return typeNameOf(reader) === typeNameOf(writer) || widenings.test(`${typeNameOf(writer)} ${typeNameOf(reader)}`) ? [] : changed
}

const layoutProblems = (reader: DescMessage, writer: DescMessage, comparison: Comparison<DescMessage>): ReadonlyArray<string> =>
  comparison.of(reader, writer, () => {
    if (reader.name !== writer.name) return problem(`${writer.typeName} would be read as ${reader.typeName}`)
    const ranges = [...reader.proto.reservedRange, ...reader.proto.extensionRange]
    comparison.take((reader.fields.length + writer.fields.length * (1 + ranges.length)) >> 2)
    const read = new Map(reader.fields.map((field) => [field.number, field]))
    const numbersByName = new Map(reader.fields.map(({ name, number }) => [name, number]))
    const ofField = (before: DescField): ReadonlyArray<string> => {
      const { name, number } = before
      if ((numbersByName.get(name) ?? number) !== number && read.has(number)) return problem("it has another number")
      const field = read.get(number)
      if (field !== undefined) return fieldLayoutProblems(field, before, comparison)
      return ranges.some(({ end, start }) => number >= start && number < end)
        ? []
        : problem(`it was removed: add "reserved ${number};"`)
    }
    return writer.fields.flatMap((field) => below(field.name, ofField(field)))
  })

/** Why the writer's payloads would be refused, or their values changed, if they were decoded as the reader's message. */
export const protobufLayoutProblems = (reader: DescMessage, writer: DescMessage): ReadonlyArray<string> =>
  below(writer.typeName, layoutProblems(reader, writer, new Comparison()))
