/**
 * A Protobuf schema: one `.proto` file. Its first message is the one that payloads have unless they name another.
 */
import type { DescField, DescFile, DescMessage } from "@bufbuild/protobuf"
import type { ParsedSchema, ScalarType, SchemaSource, SchemaText, Shape } from "../../ParsedSchema.js"
import { protobuf, wellKnown } from "../schemaLibraries.js"
import { ShapeBuilder } from "../values.js"
import { type LinkedProto, linkProto } from "./linkProto.js"
import { printProto, typeNameOf } from "./printProto.js"
import { protobufProblems } from "./protobufProblems.js"
import { decodeMessage, encodeMessage } from "./protobufWire.js"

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

const messageShape = (message: DescMessage, builder: ShapeBuilder): Shape =>
  builder.struct(message, () => message.fields.map((field) => ({ name: field.name, shape: fieldShape(field, builder) })))

export class ProtobufSchema implements ParsedSchema {
  readonly type = "PROTOBUF"
  readonly text: SchemaText
  private readonly linked: LinkedProto
  private readonly file: DescFile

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

  decode(payload: Buffer, start: number, isFramed: boolean): unknown {
    return decodeMessage(this.file.messages, payload.subarray(start), isFramed)
  }

  encode(value: unknown, isFramed: boolean): Buffer {
    return encodeMessage(this.file.messages, value, isFramed)
  }

  shape(): Shape {
    const [first] = this.file.messages
    return first === undefined ? { type: "json" } : messageShape(first, new ShapeBuilder())
  }

  problemsReading(writer: ProtobufSchema): ReadonlyArray<string> {
    return protobufProblems(this.file, writer.file)
  }
}
