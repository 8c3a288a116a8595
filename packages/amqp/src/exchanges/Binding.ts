/**
 * From an exchange to a queue or to another exchange.
 */
import type { Binder } from "@effectmq/schemas/metadata/AmqpDefinition"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { type Field, type FieldTable, isInteger, writeTable } from "../codec/FieldTable.js"

export type { Binder }

export interface Binding {
  readonly source: string
  readonly destination: string
  readonly destinationKind: "queue" | "exchange"
  readonly routingKey: string
  readonly arguments: FieldTable
  /** Of a binding of `amq.topic`, the newest first; no part of its identity. Absent: it depends on nobody's rights. */
  binders?: ReadonlyArray<Binder> | undefined
}

/** Clients choose the width of an integer, and the order of a table. */
const canonical = (field: Field): Field => {
  if (field.type === "F") return { type: "F", value: canonicalTable(field.value) }
  if (field.type === "A") return { type: "A", value: field.value.map(canonical) }
  return isInteger(field) ? { type: "l", value: field.value as number | bigint } : field
}

const canonicalTable = (table: FieldTable): FieldTable =>
  new Map([...table].sort(([left], [right]) => (left < right ? -1 : 1)).map(([name, field]) => [name, canonical(field)]))

const argumentsKey = (table: FieldTable): string => {
  if (table.size === 0) return ""
  const writer = new ByteWriter()
  writeTable(writer, canonicalTable(table))
  return writer.view().toString("base64")
}

/** Equal for equal bindings: binding twice is binding once. */
export const bindingKey = (binding: Binding): string =>
  JSON.stringify([
    binding.source,
    binding.destinationKind,
    binding.destination,
    binding.routingKey,
    argumentsKey(binding.arguments)
  ])
