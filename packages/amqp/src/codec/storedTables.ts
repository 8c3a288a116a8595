/**
 * Field tables as the metadata store them. Very many queues and bindings have one of a few tables, so equal short ones are one object.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { Cache } from "@effectmq/runtime/caches/Cache"
import { emptyTable, type FieldTable, readTable, writeTable } from "./FieldTable.js"

const sharedLengthMax = 1024

const tablesByText = new Cache<string, FieldTable>({ bytesMax: 2 * 1024 * 1024 })
const textsByTable = new WeakMap<FieldTable, string>([[emptyTable, ""]])

/** Whether the table came from `tableOfText`, so that nobody changes it. */
export const isSharedTable = (table: FieldTable): boolean => textsByTable.has(table)

export const tableText = (table: FieldTable): string => {
  const known = table.size === 0 ? "" : textsByTable.get(table)
  if (known !== undefined) return known
  const writer = new ByteWriter()
  writeTable(writer, table)
  return writer.view().toString("base64")
}

export const tableOfText = (text: string): FieldTable => {
  const known = text === "" ? emptyTable : tablesByText.get(text)
  if (known !== undefined) return known
  const table = readTable(new ByteReader(Buffer.from(text, "base64")))
  if (text.length > sharedLengthMax) return table
  tablesByText.set(text, table, 8 * text.length)
  textsByTable.set(table, text)
  return table
}
