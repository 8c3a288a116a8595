/**
 * Why a reader's `.proto` file cannot read what a writer's wrote. Messages are paired by name and fields by number; adding and removing
 * fields is compatible, as the language guide says under "Updating a message type".
 */
import type { DescField, DescFile, DescMessage } from "@bufbuild/protobuf"
import { below, Comparison, problem } from "../values.js"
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

function* allOf(messages: ReadonlyArray<DescMessage>): Generator<DescMessage> {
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
    return [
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
