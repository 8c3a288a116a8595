/**
 * Parses a schema of any type. The libraries for a type load with its first schema.
 */
import { AvroSchema } from "./avro/AvroSchema.js"
import { JsonSchema } from "./json/JsonSchema.js"
import { ProtobufSchema } from "./protobuf/ProtobufSchema.js"
import { limits } from "../limits.js"
import { InvalidSchema, type ParsedSchema, type SchemaSource } from "../ParsedSchema.js"

const classByType = { AVRO: AvroSchema, JSON: JsonSchema, PROTOBUF: ProtobufSchema }

/** Throws `InvalidSchema`. A stored schema keeps working if a limit that it passes was added later, so those hold only with `isNew`. */
export const parseSchema = (source: SchemaSource, isNew = false): ParsedSchema => {
  if (source.descriptor === undefined && source.schema.length > limits.schemaLengthMax) {
    throw new InvalidSchema(`a schema has at most ${limits.schemaLengthMax} characters`)
  }
  try {
    return new classByType[source.type](source, isNew)
  } catch (error) {
    // The libraries throw plain errors.
    throw error instanceof InvalidSchema ? error : new InvalidSchema((error as Error).message, { cause: error })
  }
}
