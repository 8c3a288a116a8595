/**
 * The history of a dead letter: 0.9.1 has it in the header `x-death`, AMQP 1.0 in the annotation `x-opt-deaths`, with other names and units.
 */
import type { Field } from "../../codec/FieldTable.js"
import {
  integer,
  integerOf,
  lookUp,
  map,
  nil,
  type Pairs,
  pairsOf,
  symbol,
  textOf,
  type Value
} from "../../codec/amqp10/Value.js"
import { fieldOf, valueOfField } from "./FieldValues.js"

export const deathsHeader = "x-death"
export const deathsAnnotation = "x-opt-deaths"

const elementsOf = (value: Value | undefined): ReadonlyArray<Value> =>
  value?.type === "list" || value?.type === "array" ? value.value : []

const mapsOf = (value: Value): ReadonlyArray<Pairs> => elementsOf(value).flatMap((one) => (one.type === "map" ? [one.value] : []))

export const deathsOfHeader = (header: Field): Value => ({
  type: "array",
  value: mapsOf(valueOfField(header)).map((death) => {
    const at = (name: string) => lookUp(death, name) ?? nil
    const ttl = Number(textOf(at("original-expiration")))
    return map(
      pairsOf(symbol, {
        queue: at("queue"),
        reason: symbol(textOf(at("reason")) ?? ""),
        count: integer("ulong", Math.max(0, integerOf(at("count")) ?? 0)),
        "first-time": at("time"),
        exchange: at("exchange"),
        "routing-keys": { type: "array", value: elementsOf(at("routing-keys")).filter(({ type }) => type === "string") },
        ...(Number.isInteger(ttl) && ttl >= 0 && { ttl: integer("uint", Math.min(ttl, 0xffffffff)) })
      })
    )
  })
})

const renamed: ReadonlyArray<readonly [string, string]> = [
  ["count", "count"],
  ["reason", "reason"],
  ["queue", "queue"],
  ["time", "first-time"],
  ["exchange", "exchange"],
  ["routing-keys", "routing-keys"]
]

export const headerOfDeaths = (annotation: Value): Field => ({
  type: "A",
  value: mapsOf(annotation).map((death): Field => {
    const fields = new Map<string, Field>()
    for (const [name, key] of renamed) fields.set(name, fieldOf(lookUp(death, key) ?? nil) ?? { type: "V", value: undefined })
    const ttl = integerOf(lookUp(death, "ttl"))
    if (ttl !== undefined) fields.set("original-expiration", { type: "S", value: String(ttl) })
    return { type: "F", value: fields }
  })
})
