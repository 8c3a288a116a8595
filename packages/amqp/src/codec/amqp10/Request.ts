/**
 * A message that is addressed to the broker itself: properties, and one value as its body.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { readDescriptor } from "./FieldCursor.js"
import { descriptorCodes } from "./generated/Composites.js"
import { nil, type Value } from "./Value.js"
import { readValue, skipValue } from "./ValueReader.js"

export interface Request {
  readonly properties: ReadonlyArray<Value>
  readonly body: Value
}

/** @throws BytesError */
export const readRequest = (bytes: Buffer, start: number, end: number): Request => {
  // A copy, since values are views of it and may be kept.
  const reader = new ByteReader(Buffer.from(bytes.subarray(start, end)))
  let properties = nil
  let body = nil
  while (reader.remaining > 0) {
    const code = readDescriptor(reader)
    if (code === descriptorCodes.properties) properties = readValue(reader)
    else if (code === descriptorCodes.amqpValue) body = readValue(reader)
    else skipValue(reader)
  }
  return { properties: properties.type === "list" ? properties.value : [], body }
}
