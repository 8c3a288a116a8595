/**
 * An Avro schema.
 */
import { type Json, stableJson } from "@effectmq/schemas/metadata/StableJson"
import type { ParsedSchema, ScalarType, SchemaSource, SchemaText, Shape } from "../../ParsedSchema.js"
import { compactJson, fromRoot, largeIntegersOf, parseSchemaJson, ShapeBuilder } from "../values.js"
import { AvroReader } from "./AvroReader.js"
import { AvroParser, type AvroType } from "./AvroType.js"
import { AvroWriter } from "./AvroWriter.js"
import { avroProblems } from "./avroProblems.js"

const scalars: Readonly<Record<string, ScalarType>> = {
  boolean: "boolean",
  int: "int32",
  long: "int64",
  float: "float",
  double: "double",
  bytes: "bytes",
  fixed: "bytes",
  string: "string",
  enum: "string",
  "int date": "date",
  "long timestamp-millis": "timestamp-ms",
  "long timestamp-micros": "timestamp-us"
}

const shapeOf = (type: AvroType, builder: ShapeBuilder): Shape => {
  if (type.kind === "record") {
    return builder.struct(type, () => type.fields.map((field) => ({ name: field.name, shape: shapeOf(field.type, builder) })))
  }
  if (type.kind === "array") return builder.list(type, () => shapeOf(type.of, builder))
  if (type.kind === "union") {
    const branches = type.branches.filter(({ kind }) => kind !== "null")
    return branches.length === 1 ? shapeOf(branches[0], builder) : { type: "json" }
  }
  const logical = "logicalType" in type && typeof type.logicalType === "string" ? type.logicalType : ""
  return { type: scalars[`${type.kind} ${logical}`] ?? scalars[type.kind] ?? "json" }
}

export class AvroSchema implements ParsedSchema {
  readonly type = "AVRO"
  readonly text: SchemaText
  private readonly root: AvroType
  private readonly normal: string

  constructor({ dependencies, schema }: SchemaSource, isNew: boolean) {
    const parser = new AvroParser(isNew)
    for (const text of new Set(dependencies.map((one) => one.schema))) parser.parse(parseSchemaJson(text))
    const [root, normal] = parser.parse(parseSchemaJson(schema))
    this.root = root
    this.normal = stableJson(normal as Json)
    this.text = { schema: compactJson(schema) }
  }

  normalText(): SchemaText {
    return largeIntegersOf(this.text.schema) === "" ? { schema: this.normal } : this.text
  }

  identity(): string {
    return this.normal + largeIntegersOf(this.text.schema)
  }

  /** Confluent's serializers write a value of the type `bytes` as it is. */
  decode(payload: Buffer, start: number, isFramed: boolean): unknown {
    return isFramed && this.root.kind === "bytes" ? payload.subarray(start) : new AvroReader(payload, start).whole(this.root)
  }

  encode(value: unknown, isFramed: boolean): Buffer {
    if (isFramed && this.root.kind === "bytes" && value instanceof Uint8Array) return Buffer.from(value)
    return new AvroWriter().whole(this.root, value)
  }

  shape(): Shape {
    return shapeOf(this.root, new ShapeBuilder())
  }

  problemsReading(writer: AvroSchema): ReadonlyArray<string> {
    return fromRoot(avroProblems(this.root, writer.root))
  }
}
