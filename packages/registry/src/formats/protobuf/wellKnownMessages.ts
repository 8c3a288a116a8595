/**
 * Turns the well-known messages in a decoded message into logical values, and values back into such messages.
 */
import type { DescMessage } from "@bufbuild/protobuf"
import { type Conversion, messageConversionOf } from "../../logical/Conversion.js"
import { LogicalValue } from "../../logical/LogicalValue.js"
import { TimeValue } from "../../logical/TimeValue.js"
import { type LogicalReader, meaningFor, plainValueFor } from "../../logical/logicalValues.js"
import { expected, type Fields, isFields, own, setOwn } from "../../payloads/values.js"

const conversionsByMessage = new WeakMap<DescMessage, Conversion | undefined>()

const conversionOf = (type: DescMessage): Conversion | undefined => {
  if (!conversionsByMessage.has(type)) conversionsByMessage.set(type, messageConversionOf(type.typeName, type.fields))
  return conversionsByMessage.get(type)
}

/** Changes the message in place. This follows the decoding, because a message can arrive in several parts that are merged. */
export const readWellKnown = (type: DescMessage, message: Fields, reader: LogicalReader): void => {
  for (const { fieldKind, message: inner, name } of type.fields) {
    if (inner === undefined) continue
    const conversion = conversionOf(inner)
    const read = (item: unknown): unknown => {
      if (item === null) return null
      readWellKnown(inner, item as Fields, reader)
      return conversion === undefined ? item : reader.read(inner.typeName, conversion, item)
    }
    const value = own(message, name)
    if (fieldKind === "map") for (const [key, item] of Object.entries(value as Fields)) setOwn(value as Fields, key, read(item))
    else setOwn(message, name, fieldKind === "list" ? (value as Array<unknown>).map(read) : read(value))
  }
}

/** Returns the fields to write for a value. A well-known message can be given by its meaning or by its own fields. */
export const messageFieldsOf = (type: DescMessage, given: unknown): unknown => {
  const conversion = conversionOf(type)
  if (conversion === undefined) return plainValueFor("fields", given)
  if (given instanceof LogicalValue) {
    if (given.name === type.typeName) return given.base
  } else if (isFields(given) && !(given instanceof TimeValue) && (conversion.isBase?.(given) ?? true)) return given
  const fields = conversion.write(meaningFor(conversion, given))
  if (fields === undefined) throw expected(conversion.expected)
  return fields
}
