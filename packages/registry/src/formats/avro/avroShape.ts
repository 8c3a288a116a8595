/**
 * The columns of an Avro type.
 */
import type { ScalarType, Shape } from "../../ParsedSchema.js"
import { ShapeBuilder } from "../../payloads/values.js"
import { type AvroType, valueOfDefault } from "./AvroType.js"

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
  date: "date",
  "timestamp-millis": "timestamp-ms",
  "timestamp-micros": "timestamp-us"
}

const jsonTypes: Readonly<Record<string, string>> = {
  int: "number",
  long: "number",
  float: "number",
  double: "number",
  enum: "string",
  map: "record"
}

/** Finds the types whose values, written as JSON, would no longer show their type. Each type is visited once. */
class Ambiguities {
  private readonly known = new Map<AvroType, boolean>()

  of(root: AvroType): boolean {
    const reached = new Set([root])
    for (const type of reached) {
      if (this.known.get(type) ?? this.isAmbiguous(type)) return this.known.set(root, true).has(root)
      if (this.known.has(type)) continue
      if ("of" in type) reached.add(type.of)
      if (type.kind === "union") for (const branch of type.branches) reached.add(branch)
      if (type.kind === "record") for (const field of type.fields) reached.add(field.type)
    }
    for (const type of reached) this.known.set(type, false)
    return false
  }

  private isAmbiguous(type: AvroType): boolean {
    if (type.kind === "union")
      return new Set(type.branches.map(({ kind }) => jsonTypes[kind] ?? kind)).size < type.branches.length
    return type.kind === "bytes" || type.kind === "fixed" || ("logical" in type && type.logical !== undefined)
  }
}

export const avroShape = (root: AvroType): Shape => {
  const [builder, ambiguities] = [new ShapeBuilder(), new Ambiguities()]
  const plainShapeOf = (type: AvroType): Shape => {
    if (type.kind === "record") {
      return builder.struct(type, () =>
        type.fields.map(({ aliases, default: given, name, type: own }) => ({
          name,
          shape: shapeOf(own),
          ...(aliases.length > 0 && { aliases }),
          ...(given !== undefined && { default: valueOfDefault(own, given) })
        }))
      )
    }
    if (type.kind === "array") return builder.list(type, () => shapeOf(type.of))
    if (type.kind === "union") {
      const branches = type.branches.filter(({ kind }) => kind !== "null")
      return branches.length === 1 ? plainShapeOf(branches[0]) : { type: "json" }
    }
    const logical = "logical" in type ? type.logical : undefined
    return { type: scalars[logical?.name ?? ""] ?? scalars[type.kind] ?? "json", ...(logical && { logical }) }
  }
  const shapeOf = (type: AvroType): Shape => {
    const shape = plainShapeOf(type)
    return shape.type === "json" && ambiguities.of(type) ? { type: "json", isAmbiguous: true } : shape
  }
  return shapeOf(root)
}
