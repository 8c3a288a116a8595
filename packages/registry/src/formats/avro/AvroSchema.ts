/**
 * An Avro schema.
 */
import { mayHaveLongNumbers, parseExact } from "@effectmq/schemas/json/ExactJson"
import { type Json, stableJson } from "@effectmq/schemas/json/StableJson"
import type { DecodeOptions, ParsedSchema, SchemaSource, SchemaText, Shape } from "../../ParsedSchema.js"
import { LogicalReader } from "../../logical/logicalValues.js"
import { compactJson, fromRoot, largeIntegersOf, openDecodingRoom, parseSchemaJson } from "../../payloads/values.js"
import { AvroReader } from "./AvroReader.js"
import { AvroParser, type AvroType } from "./AvroType.js"
import { AvroWriter } from "./AvroWriter.js"
import { avroLayoutProblems, avroProblems } from "./avroProblems.js"
import { avroShape } from "./avroShape.js"

export class AvroSchema implements ParsedSchema {
  readonly type = "AVRO"
  readonly text: SchemaText
  private readonly root: AvroType
  private readonly normal: string

  constructor({ dependencies, schema }: SchemaSource, isNew: boolean) {
    const referenced = [...new Set(dependencies.map((one) => one.schema))]
    const parse = (read: (text: string) => unknown) => {
      const parser = new AvroParser(isNew)
      for (const text of referenced) parser.parse(read(text))
      return parser.parse(read(schema))
    }
    const [root, normal] = parse(parseSchemaJson)
    // A default keeps all its digits. The normal form does not, because stored schemas are found by it.
    this.root = [schema, ...referenced].some(mayHaveLongNumbers) ? parse(parseExact)[0] : root
    this.normal = stableJson(normal as Json)
    this.text = { schema: compactJson(schema) }
  }

  normalText(): SchemaText {
    return largeIntegersOf(this.text.schema) === "" ? { schema: this.normal } : this.text
  }

  identity(): string {
    return this.normal + largeIntegersOf(this.text.schema)
  }

  decode(payload: Buffer, start: number, isFramed: boolean, options?: DecodeOptions): unknown {
    const room = openDecodingRoom()
    const logical = options?.hasLogicalValues === true ? new LogicalReader(payload.length, room) : undefined
    const reader = new AvroReader(payload, start, room, logical)
    return isFramed && this.root.kind === "bytes" ? reader.rest(this.root) : reader.whole(this.root)
  }

  encode(value: unknown, isFramed: boolean): Buffer {
    const writer = new AvroWriter()
    const base = isFramed && this.root.kind === "bytes" ? writer.baseOf(this.root, value) : undefined
    return base instanceof Uint8Array ? Buffer.from(base) : writer.whole(this.root, value)
  }

  shape(): Shape {
    return avroShape(this.root)
  }

  problemsReading(writer: AvroSchema): ReadonlyArray<string> {
    return fromRoot(avroProblems(this.root, writer.root))
  }

  problemsReadingBare(writer: AvroSchema): ReadonlyArray<string> {
    return fromRoot(avroLayoutProblems(this.root, writer.root))
  }
}
