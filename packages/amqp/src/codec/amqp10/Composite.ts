/**
 * Composite types [AMQP-1.0 1.4] as objects with named fields, by the generated table. Defaults are filled in when one is decoded.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { codesBySymbol, composites, descriptorCodes } from "./generated/Composites.js"
import { described, integerOf, list, nil, type Pairs, symbol, textOf, type Value } from "./Value.js"

interface FieldTypes {
  readonly "*": Value
  readonly boolean: boolean
  readonly ubyte: number
  readonly ushort: number
  readonly uint: number
  readonly ulong: number
  readonly timestamp: number
  readonly binary: Buffer
  readonly string: string
  readonly symbol: string
  readonly symbols: ReadonlyArray<string>
  readonly map: Pairs
}

interface FieldShape {
  readonly type: keyof FieldTypes
  readonly mandatory?: boolean
  readonly fallback?: unknown
}

type Shapes = typeof composites
type TypeOf<Shape> = Shape extends FieldShape ? FieldTypes[Shape["type"]] : never

export type CompositeName = keyof Shapes

export type Composite<Name extends CompositeName = CompositeName> = Name extends CompositeName
  ? { readonly kind: Name } & {
      readonly [Key in keyof Shapes[Name]]: Shapes[Name][Key] extends { mandatory: true } | { fallback: unknown }
        ? TypeOf<Shapes[Name][Key]>
        : TypeOf<Shapes[Name][Key]> | undefined
    }
  : never

export type FieldsOf<Name extends CompositeName> = {
  readonly [Key in keyof Shapes[Name]]?: TypeOf<Shapes[Name][Key]> | undefined
}

const names = Object.keys(composites) as ReadonlyArray<CompositeName>
const nameByCode = new Map<number, CompositeName>(names.map((name) => [descriptorCodes[name], name]))
const fieldsByName = new Map(names.map((name) => [name, Object.entries<FieldShape>(composites[name])]))
const codeBySymbol = new Map<string, number>(Object.entries(codesBySymbol))

/** A descriptor is a number or a symbol; -1 for a symbol that the standard does not have. */
export const codeOfDescriptor = (descriptor: Value): number =>
  integerOf(descriptor) ?? codeBySymbol.get(textOf(descriptor) ?? "") ?? -1

/** Integers of another width and strings for symbols are taken too: clients send both. undefined: it has another type. */
const fieldOf = (type: keyof FieldTypes, value: Value): unknown => {
  switch (type) {
    case "*":
      return value
    case "string":
    case "symbol":
      return textOf(value)
    case "symbols": {
      const texts = (value.type === "array" || value.type === "list" ? value.value : [value]).map(textOf)
      return texts.includes(undefined) ? undefined : texts
    }
    case "ubyte":
    case "ushort":
    case "uint":
    case "ulong": {
      const found = integerOf(value) ?? -1
      return found >= 0 && found <= { ubyte: 0xff, ushort: 0xffff, uint: 0xffffffff, ulong: 2 ** 64 }[type] ? found : undefined
    }
    default:
      return value.type !== type ? undefined : type === "timestamp" ? Number(value.value) : value.value
  }
}

/** undefined: the value is no composite of the standard. @throws BytesError where it is one, with wrong fields */
export const compositeOf = (value: Value | undefined): Composite | undefined => {
  if (value?.type !== "described") return undefined
  const kind = nameByCode.get(codeOfDescriptor(value.descriptor))
  if (kind === undefined) return undefined
  if (value.value.type !== "list") throw new BytesError(`${kind} is not a list`)
  const values = value.value.value
  const composite: Record<string, unknown> = { kind }
  let at = 0
  for (const [name, { fallback, mandatory, type }] of fieldsByName.get(kind) ?? []) {
    const given = values[at++] ?? nil
    const field = given.type === "null" ? fallback : fieldOf(type, given)
    if (field === undefined && given.type !== "null")
      throw new BytesError(`${name} of ${kind} is of type ${given.type}, not ${type}`)
    if (field === undefined && mandatory === true) throw new BytesError(`${kind} lacks ${name}`)
    composite[name] = field
  }
  return composite as Composite
}

const valueOfField = (type: keyof FieldTypes, field: unknown): Value => {
  if (field === undefined) return nil
  if (type === "*") return field as Value
  if (type === "symbols") return { type: "array", value: (field as ReadonlyArray<string>).map(symbol) }
  return { type, value: field } as Value
}

export const composite = <Name extends CompositeName>(name: Name, fields: FieldsOf<Name>): Value => {
  const given: Readonly<Record<string, unknown>> = fields
  const values = (fieldsByName.get(name) ?? []).map(([field, { type }]) => valueOfField(type, given[field]))
  while (values.at(-1) === nil) values.pop()
  return described(descriptorCodes[name], list(values))
}
