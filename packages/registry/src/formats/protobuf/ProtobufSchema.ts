/**
 * A Protobuf schema: one `.proto` file. Its first message is the one that payloads have unless they name another.
 */
import type { DescField, DescFile, DescMessage } from "@bufbuild/protobuf"
import type { DecodeOptions, ParsedSchema, ScalarType, SchemaSource, SchemaText, Shape } from "../../ParsedSchema.js"
import { PayloadError } from "../../PayloadError.js"
import { protobuf, wellKnown } from "../schemaLibraries.js"
import { ShapeBuilder } from "../../payloads/values.js"
import { type LinkedProto, linkProto } from "./linkProto.js"
import { printProto, typeNameOf } from "./printProto.js"
import { allOf, protobufLayoutProblems, protobufProblems } from "./protobufProblems.js"
import { absentValueOf, decodeMessage, encodeMessage } from "./protobufWire.js"

const scalarOf = (name: string): ScalarType => {
  if (name === "bool") return "boolean"
  if (/^(uint|fixed)/.test(name)) return name.endsWith("32") ? "int64" : "uint64"
  return name.endsWith("32") ? "int32" : name.endsWith("64") ? "int64" : (name as ScalarType)
}

const fieldShape = (field: DescField, builder: ShapeBuilder): Shape => {
  if (field.fieldKind === "map") return { type: "json" }
  const item = (): Shape =>
    field.message === undefined
      ? { type: field.enum === undefined ? scalarOf(typeNameOf(field)) : "string" }
      : messageShape(field.message, builder)
  return field.fieldKind === "list" ? builder.list(field, item) : item()
}

const messageShape = (message: DescMessage, builder: ShapeBuilder, isRoot = false): Shape => {
  const shape = builder.struct(message, () =>
    message.fields.map((field) => ({
      name: field.name,
      shape: fieldShape(field, builder),
      number: field.number,
      default: absentValueOf(field)
    }))
  )
  const isWellKnown = !isRoot && shape.type === "struct" && /^(google|confluent)\./.test(message.typeName)
  return isWellKnown ? { ...shape, logical: { name: message.typeName } } : shape
}

export class ProtobufSchema implements ParsedSchema {
  readonly type = "PROTOBUF"
  readonly text: SchemaText
  private readonly linked: LinkedProto
  private readonly file: DescFile
  private messagesByName: ReadonlyMap<string, DescMessage> | undefined

  constructor(source: SchemaSource, isNew: boolean) {
    this.linked = linkProto(source, isNew)
    const { customOptions, descriptor, file } = this.linked
    this.file = file
    // The descriptor is kept only for the options that its text cannot show.
    this.text =
      descriptor === undefined
        ? { schema: source.schema }
        : { schema: printProto(file), ...(customOptions.length > 0 && { descriptor }) }
  }

  normalText(): SchemaText {
    return this.linked.customOptions.length === 0 ? { schema: printProto(this.file) } : this.text
  }

  identity(): string {
    return [printProto(this.file), ...this.linked.customOptions].join("\n")
  }

  serialized(): string {
    return Buffer.from(protobuf().toBinary(wellKnown().FileDescriptorProtoSchema, this.file.proto)).toString("base64")
  }

  decode(payload: Buffer, start: number, isFramed: boolean, options?: DecodeOptions): unknown {
    const wanted = options?.message === undefined ? undefined : this.message(options.message)
    return decodeMessage(this.file.messages, payload.subarray(start), isFramed, wanted, options)
  }

  encode(value: unknown, isFramed: boolean, message?: string): Buffer {
    return encodeMessage(this.message(message), value, isFramed)
  }

  shape(message?: string): Shape {
    return this.file.messages.length === 0 ? { type: "json" } : messageShape(this.message(message), new ShapeBuilder(), true)
  }

  messageName(message?: string): string {
    return this.message(message).typeName
  }

  problemsReading(writer: ProtobufSchema): ReadonlyArray<string> {
    return protobufProblems(this.file, writer.file)
  }

  problemsReadingBare(writer: ProtobufSchema, message?: string): ReadonlyArray<string> {
    const [read, written] = [this.find(message), writer.find(message)]
    if (written === undefined) return []
    return read === undefined ? [`/${written.typeName}: the reader lacks this message`] : protobufLayoutProblems(read, written)
  }

  /** The name may leave out the package. */
  private find(name: string | undefined): DescMessage | undefined {
    if (name === undefined) return this.file.messages[0]
    this.messagesByName ??= new Map(Array.from(allOf(this.file.messages), (message) => [message.typeName, message]))
    return this.messagesByName.get(name) ?? this.messagesByName.get(`${this.file.proto.package}.${name}`)
  }

  private message(name: string | undefined): DescMessage {
    const found = this.find(name)
    if (found === undefined) throw new PayloadError(`the schema has no message${name === undefined ? "" : ` ${name}`}`)
    return found
  }
}
