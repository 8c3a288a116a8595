/**
 * The values of AMQP 1.0's type system [AMQP-1.0 1.6]. Each keeps its type, but not the width that it was encoded in.
 */
export type IntegerType = "ubyte" | "ushort" | "uint" | "ulong" | "byte" | "short" | "int" | "long"

export type Value =
  | { readonly type: "null"; readonly value: undefined }
  | { readonly type: "boolean"; readonly value: boolean }
  /** A bigint only where a number is not exact. */
  | { readonly type: IntegerType | "timestamp" | "char"; readonly value: number | bigint }
  | { readonly type: "float" | "double"; readonly value: number }
  | { readonly type: "binary" | "uuid" | "decimal32" | "decimal64" | "decimal128"; readonly value: Buffer }
  | { readonly type: "string" | "symbol"; readonly value: string }
  /** All elements of an array have one type. */
  | { readonly type: "list" | "array"; readonly value: ReadonlyArray<Value> }
  | { readonly type: "map"; readonly value: Pairs }
  | { readonly type: "described"; readonly descriptor: Value; readonly value: Value }

/** In the order of the wire. */
export type Pairs = ReadonlyArray<readonly [Value, Value]>

export const nil: Value = { type: "null", value: undefined }
export const boolean = (value: boolean): Value => ({ type: "boolean", value })
export const string = (value: string): Value => ({ type: "string", value })
export const symbol = (value: string): Value => ({ type: "symbol", value })
export const binary = (value: Buffer): Value => ({ type: "binary", value })
export const integer = (type: IntegerType | "timestamp", value: number | bigint): Value => ({ type, value })
export const list = (value: ReadonlyArray<Value>): Value => ({ type: "list", value })
export const map = (value: Pairs): Value => ({ type: "map", value })
export const described = (code: number, value: Value): Value => ({ type: "described", descriptor: integer("ulong", code), value })

export const pairsOf = (key: (name: string) => Value, values: Readonly<Record<string, Value>>): Pairs =>
  Object.entries(values).map(([name, value]) => [key(name), value])

/** Of a string or a symbol. */
export const textOf = (value: Value | undefined): string | undefined =>
  value?.type === "string" || value?.type === "symbol" ? value.value : undefined

const integerTypes: ReadonlySet<string> = new Set(["ubyte", "ushort", "uint", "ulong", "byte", "short", "int", "long"])

/** Of an integer of any width. */
export const integerOf = (value: Value | undefined): number | undefined =>
  value !== undefined && integerTypes.has(value.type) ? Number(value.value) : undefined

/** By a key that is a string or a symbol. */
export const lookUp = (pairs: Pairs | undefined, name: string): Value | undefined =>
  pairs?.find(([key]) => key.value === name)?.[1]
