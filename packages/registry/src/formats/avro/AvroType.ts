/**
 * Avro's types, parsed from their JSON [Avro 1.12, Schema Declaration]. Defaults are not checked, as by Confluent's registry.
 */
import { avroConversionOf, type Conversion } from "../../logical/Conversion.js"
import { InvalidSchema, type LogicalType } from "../../ParsedSchema.js"
import { checkNameLength, type Fields, isFields, own } from "../../payloads/values.js"

const primitives = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"] as const
type Primitive = (typeof primitives)[number]

interface Named {
  /** With its namespace. */
  readonly name: string
  readonly aliases: ReadonlyArray<string>
}

export interface AvroField extends Named {
  readonly type: AvroType
  /** undefined: it has none. */
  readonly default: unknown
}

export type AvroType =
  | { readonly kind: Primitive; readonly logical?: LogicalType | undefined }
  | (Named & { readonly kind: "record"; readonly fields: Array<AvroField> })
  | (Named & { readonly kind: "enum"; readonly symbols: ReadonlyArray<string>; readonly default: unknown })
  | (Named & { readonly kind: "fixed"; readonly size: number; readonly logical: LogicalType | undefined })
  | { readonly kind: "array" | "map"; readonly of: AvroType }
  | { readonly kind: "union"; readonly branches: ReadonlyArray<AvroType> }

export const nameOf = (type: AvroType): string => ("name" in type ? type.name : type.kind)

export const logicalNameOf = (type: AvroType): string | undefined => ("logical" in type ? type.logical?.name : undefined)

const conversionsByType = new WeakMap<AvroType, Conversion | undefined>()

export const conversionOf = (type: AvroType): Conversion | undefined => {
  if (!("logical" in type) || type.logical === undefined) return undefined
  if (!conversionsByType.has(type))
    conversionsByType.set(type, avroConversionOf(type.logical, type.kind === "fixed" ? type.size : undefined))
  return conversionsByType.get(type)
}

const widths = new WeakMap<AvroType, number>()

/** Its aliases, fields or symbols; of a union, those of all branches. */
export const widthOf = (type: AvroType): number => {
  let width = widths.get(type)
  if (width === undefined) {
    width = 1 + ("aliases" in type ? type.aliases.length : 0)
    if (type.kind === "enum") width += type.symbols.length
    if (type.kind === "record") for (const { aliases } of type.fields) width += 1 + aliases.length
    if (type.kind === "union") for (const branch of type.branches) width += widthOf(branch)
    widths.set(type, width)
  }
  return width
}

const isPrimitive = (name: unknown): name is Primitive => primitives.includes(name as Primitive)
const isName = (name: unknown): name is string => typeof name === "string" && /^[A-Za-z_]\w*$/.test(name)
const qualified = (name: string, namespace: string) =>
  name.includes(".") || namespace === "" ? name.replace(/^\./, "") : `${namespace}.${name}`
const aliasesOf = ({ aliases }: Fields): ReadonlyArray<string> => (Array.isArray(aliases) ? aliases.map(String) : [])

/** The logical types without parameters, each after its base type [Avro 1.12, Logical Types]. */
const annotated =
  /^(int (date|time-millis)|long (time-micros|(local-)?timestamp-(millis|micros|nanos))|bytes big-decimal|fixed12 duration|fixed16 uuid)$/

/** An unknown or invalid logical type is ignored, as the specification requires. */
const logicalTypeOf = (kind: string, { logicalType: name, precision, scale = 0, size }: Fields): LogicalType | undefined => {
  if (typeof name !== "string") return undefined
  if (name !== "decimal") return annotated.test(`${kind}${kind === "fixed" ? size : ""} ${name}`) ? { name } : undefined
  if ((kind !== "bytes" && kind !== "fixed") || !Number.isInteger(precision) || !Number.isInteger(scale)) return undefined
  const decimal = { name, precision: precision as number, scale: scale as number }
  return decimal.precision > 0 && decimal.scale >= 0 && decimal.scale <= decimal.precision ? decimal : undefined
}

/** Turns a field's default into a plain value. A default writes bytes as the code points 0 to 255, and belongs to a union's first branch. */
export const valueOfDefault = (type: AvroType, json: unknown): unknown => {
  if (type.kind === "union") return type.branches.length === 0 ? json : valueOfDefault(type.branches[0], json)
  if (typeof json === "string") return type.kind === "bytes" || type.kind === "fixed" ? Buffer.from(json, "latin1") : json
  if (Array.isArray(json)) return type.kind === "array" ? json.map((item) => valueOfDefault(type.of, item)) : json
  if (!isFields(json)) return json !== null && (type.kind === "float" || type.kind === "double") ? Number(json) : json
  if (type.kind === "map")
    return Object.fromEntries(Object.entries(json).map(([key, item]) => [key, valueOfDefault(type.of, item)]))
  if (type.kind !== "record") return json
  const given = type.fields.filter(({ name }) => own(json, name) !== undefined)
  return Object.fromEntries(given.map((field) => [field.name, valueOfDefault(field.type, json[field.name])]))
}

const checkUnique = (names: ReadonlyArray<string>, what: string): void => {
  const seen = new Set<string>()
  for (const name of names) if (seen.size === seen.add(name).size) throw new InvalidSchema(`${what} ${name} occurs twice`)
}

/** A type, and its JSON with full names and without needless wrappers. */
type Parsed = readonly [type: AvroType, normal: unknown]

export class AvroParser {
  private readonly typesByName = new Map<string, AvroType>()

  constructor(private readonly limitsNames: boolean) {}

  parse(json: unknown, namespace = ""): Parsed {
    if (isPrimitive(json)) return [{ kind: json }, json]
    if (typeof json === "string") {
      const type = this.typesByName.get(qualified(json, namespace)) ?? this.typesByName.get(json)
      if (type === undefined) throw new InvalidSchema(`the type ${json} is not defined`)
      return [type, nameOf(type)]
    }
    if (Array.isArray(json)) return this.union(json, namespace)
    if (!isFields(json) || json["type"] === undefined)
      throw new InvalidSchema("a type is a name, an array, or an object with `type`")
    const kind = json["type"]
    if (isPrimitive(kind)) return [{ kind, logical: logicalTypeOf(kind, json) }, Object.keys(json).length === 1 ? kind : json]
    if (kind === "array" || kind === "map") {
      const key = kind === "array" ? "items" : "values"
      if (json[key] === undefined) throw new InvalidSchema(`${kind} without ${key}`)
      const [of, normal] = this.parse(json[key], namespace)
      return [
        { kind, of },
        { ...json, [key]: normal }
      ]
    }
    if (kind === "record" || kind === "error" || kind === "enum" || kind === "fixed") return this.named(kind, json, namespace)
    const [type, normal] = this.parse(kind, namespace)
    return [type, Object.keys(json).length === 1 ? normal : { ...json, type: normal }]
  }

  private union(json: ReadonlyArray<unknown>, namespace: string): Parsed {
    const parsed = json.map((one) => this.parse(one, namespace))
    const branches = parsed.map(([type]) => type)
    if (branches.some(({ kind }) => kind === "union")) throw new InvalidSchema("a union cannot hold a union")
    checkUnique(branches.map(nameOf), "in a union, the type")
    return [{ kind: "union", branches }, parsed.map(([, normal]) => normal)]
  }

  private named(kind: string, json: Fields, outer: string): Parsed {
    const { name: given, namespace: declared, ...rest } = json
    if (typeof given !== "string" || !isName(given.split(".").at(-1)) || isPrimitive(given)) {
      throw new InvalidSchema(`${JSON.stringify(given)} is not a valid name for a ${kind}`)
    }
    const name = qualified(given, typeof declared === "string" ? declared : outer)
    if (this.limitsNames) checkNameLength(name)
    if (this.typesByName.has(name)) throw new InvalidSchema(`the type ${name} is defined twice`)
    const namespace = name.slice(0, Math.max(0, name.lastIndexOf(".")))
    const named = { name, aliases: aliasesOf(json) }
    const normal = { ...rest, name, ...(namespace === "" && outer !== "" && { namespace }) }
    const define = <T extends AvroType>(type: T): T => {
      this.typesByName.set(name, type)
      return type
    }
    if (kind === "fixed") {
      const { size } = json
      if (!Number.isSafeInteger(size) || (size as number) < 0) throw new InvalidSchema(`the fixed ${name} needs a size`)
      return [define({ kind, ...named, size: size as number, logical: logicalTypeOf(kind, json) }), normal]
    }
    if (kind === "enum") {
      const { symbols } = json
      if (!Array.isArray(symbols) || !symbols.every(isName)) throw new InvalidSchema(`the symbols of ${name} must be names`)
      checkUnique(symbols, `in ${name}, the symbol`)
      return [define({ kind, ...named, symbols, default: json["default"] }), normal]
    }
    if (!Array.isArray(json["fields"])) throw new InvalidSchema(`the record ${name} needs fields`)
    const record = define({ kind: "record", ...named, fields: [] as Array<AvroField> })
    const fields = json["fields"].map((field: unknown) => {
      if (!isFields(field) || !isName(field["name"])) throw new InvalidSchema(`a field of ${name} has no valid name`)
      const [type, normalType] = this.parse(field["type"], namespace)
      record.fields.push({ name: field["name"], aliases: aliasesOf(field), type, default: field["default"] })
      return { ...field, type: normalType }
    })
    checkUnique(
      record.fields.map((field) => field.name),
      `in ${name}, the field`
    )
    return [record, { ...normal, fields }]
  }
}
