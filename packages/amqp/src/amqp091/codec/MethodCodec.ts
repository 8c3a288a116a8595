/**
 * Methods to bytes and back, by the table of `Methods`. The three that come with every message have faster ways beside this one
 * (`PublishReader`, `DeliverWriter`, `AckCodec`), which tests prove equal to it.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import type { ByteReader } from "@effectmq/bytes/ByteReader"
import type { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { type FieldTable, readTable, shortened, writeShortText, writeTable } from "../../codec/FieldTable.js"
import {
  type FieldsOf,
  type FieldTypes,
  type Method,
  type MethodName,
  methodKey,
  methods,
  nameByKey
} from "../../codec/Methods.js"

/** A class and method that nobody knows. */
export class UnknownMethod extends Error {
  constructor(
    readonly classId: number,
    readonly methodId: number
  ) {
    super(`method ${methodId} of class ${classId} is not known`)
  }
}

const fieldsByName = new Map(
  Object.entries(methods).map(([name, { fields }]) => [name, Object.entries(fields) as Array<[string, keyof FieldTypes]>])
)

const readValue = (reader: ByteReader, type: Exclude<keyof FieldTypes, "bit">): unknown => {
  switch (type) {
    case "octet":
      return reader.uint8()
    case "short":
      return reader.uint16()
    case "long":
      return reader.uint32()
    case "longlong":
      return reader.uint64()
    case "shortstr":
      return reader.utf8(reader.uint8())
    case "longstr":
      return Buffer.from(reader.bytes(reader.uint32()))
    case "table":
      return readTable(reader)
  }
}

/** The payload of a method frame. @throws BytesError, UnknownMethod */
export const readMethod = (reader: ByteReader): Method => {
  const classId = reader.uint16()
  const methodId = reader.uint16()
  const name = nameByKey.get(methodKey(classId, methodId))
  if (name === undefined) throw new UnknownMethod(classId, methodId)
  const method: Record<string, unknown> = { name }
  let bits = 0
  let bitAt = 8
  for (const [field, type] of fieldsByName.get(name) as Array<[string, keyof FieldTypes]>) {
    if (type !== "bit") {
      method[field] = readValue(reader, type)
      bitAt = 8
      continue
    }
    if (bitAt === 8) {
      bits = reader.uint8()
      bitAt = 0
    }
    method[field] = ((bits >> bitAt++) & 1) === 1
  }
  return method as unknown as Method
}

const writeValue = (writer: ByteWriter, type: Exclude<keyof FieldTypes, "bit">, value: unknown): void => {
  switch (type) {
    case "octet":
      return writer.uint8(value as number)
    case "short":
      return writer.uint16(value as number)
    case "long":
      return writer.uint32(value as number)
    case "longlong":
      return writer.int64(value as number)
    case "shortstr":
      return writeShortText(writer, shortened(value as string))
    case "longstr":
      writer.uint32((value as Buffer).length)
      return writer.bytes(value as Buffer)
    case "table":
      return writeTable(writer, value as FieldTable)
  }
}

/** Class id, method id and fields: the payload of a method frame. */
export const writeMethod = <Name extends MethodName>(writer: ByteWriter, name: Name, fields: FieldsOf<Name>): void => {
  const { classId, methodId } = methods[name]
  writer.uint16(classId)
  writer.uint16(methodId)
  let bitAt = 8
  for (const [field, type] of fieldsByName.get(name) as Array<[string, keyof FieldTypes]>) {
    const value = (fields as Readonly<Record<string, unknown>>)[field]
    if (value === undefined) throw new BytesError(`${name} without ${field}`)
    if (type !== "bit") {
      writeValue(writer, type, value)
      bitAt = 8
      continue
    }
    if (bitAt === 8) {
      writer.uint8(0)
      bitAt = 0
    }
    if (value === true) writer.buffer[writer.position - 1] = (writer.buffer[writer.position - 1] as number) | (1 << bitAt)
    bitAt++
  }
}
