/**
 * A message with random values in the fields that a version has, and the defaults in the others: as it is read back.
 */
import type { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import type { Struct, Field } from "../../src/codec/Struct.js"

/** From 0 up to but not `end`. */
export const below = (random: SeededRandom, end: number): number => Math.floor(random.next() * end)

const valueOf = (type: string, random: SeededRandom): unknown => {
  switch (type) {
    case "bool":
      return below(random, 2) === 1
    case "int8":
      return below(random, 256) - 128
    case "int16":
      return below(random, 65_536) - 32_768
    case "uint16":
      return below(random, 65_536)
    case "int32":
      return below(random, 2 ** 32) - 2 ** 31
    case "int64":
      return Math.floor((random.next() - 0.5) * 2 ** 53)
    case "float64":
      return below(random, 2 ** 32) / 7
    case "uuid":
      return Array.from({ length: 32 }, () => below(random, 16).toString(16)).join("")
    case "string":
      return "é".repeat(below(random, 3)) + "x".repeat(below(random, 40))
    default:
      return Buffer.alloc(below(random, 20), below(random, 256))
  }
}

const fieldOf = (field: Field<unknown, unknown>, version: number, random: SeededRandom): unknown => {
  const { fallback, nullableSince, since, until, wire } = field
  if (version < since || version > until) return fallback
  if (nullableSince !== undefined && version >= nullableSince && below(random, 3) === 0) return null
  const type = wire.name.replace("[]", "")
  const one = () => (wire.struct === undefined ? valueOf(type, random) : randomMessage(wire.struct, version, random))
  return wire.name.startsWith("[]") ? Array.from({ length: below(random, 4) }, one) : one()
}

export const randomMessage = (struct: Struct, version: number, random: SeededRandom): Readonly<Record<string, unknown>> =>
  Object.fromEntries(Object.entries(struct.fields).map(([name, field]) => [name, fieldOf(field, version, random)]))
