/**
 * Encodes plain values in Avro's binary encoding. A union takes the first branch that holds the value unchanged; an absent field takes its default,
 * else null; members that the record lacks are left out.
 */
import { isExactNumber } from "@effectmq/schemas/json/ExactJson"
import { limits } from "../../limits.js"
import { Decimal } from "../../logical/Decimal.js"
import { LogicalValue } from "../../logical/LogicalValue.js"
import { TimeValue } from "../../logical/TimeValue.js"
import { PayloadError, within } from "../../PayloadError.js"
import { meaningFor, type PlainKind, plainValueFor } from "../../logical/logicalValues.js"
import { bytesOf, expected, type Fields, isFields, isInteger, own, Steps, tooDeep } from "../../payloads/values.js"
import { type AvroField, type AvroType, conversionOf, logicalNameOf, nameOf, valueOfDefault, widthOf } from "./AvroType.js"

const nullable = new WeakMap<AvroType, boolean>()

const isNullable = (type: AvroType): boolean => {
  if (type.kind !== "union") return type.kind === "null"
  if (!nullable.has(type))
    nullable.set(
      type,
      type.branches.some(({ kind }) => kind === "null")
    )
  return nullable.get(type) === true
}

const mayBeAbsent = ({ default: given, type }: AvroField): boolean => given !== undefined || isNullable(type)

/** Looks one level deep. */
const fits = (type: AvroType, value: unknown): boolean => {
  switch (type.kind) {
    case "null":
      return value === null
    case "boolean":
    case "string":
      return typeof value === type.kind
    case "int":
      return isInteger(value, 32)
    case "long":
      return isInteger(value, 64)
    case "float":
    case "double":
      return isExactNumber(value)
    case "bytes":
      return value instanceof Uint8Array
    case "fixed":
      return value instanceof Uint8Array && value.length === type.size
    case "enum":
      return type.symbols.includes(value as string)
    case "array":
      return Array.isArray(value)
    case "map":
      return isFields(value)
    case "record":
      return isFields(value) && type.fields.every((field) => own(value, field.name) !== undefined || mayBeAbsent(field))
    case "union":
      return type.branches.some((branch) => fits(branch, value))
  }
}

/** The first branch that holds the number without rounding it. */
const exactBranch = (branches: ReadonlyArray<AvroType>, value: number | bigint): number =>
  branches.findIndex((branch) => {
    if (branch.kind === "float") return Math.fround(Number(value)) === value
    return branch.kind === "double" ? typeof value === "number" : fits(branch, value)
  })

const plainKinds: Readonly<Partial<Record<AvroType["kind"], PlainKind>>> = {
  int: "integer",
  long: "integer",
  string: "string",
  bytes: "bytes",
  fixed: "bytes",
  record: "fields",
  map: "fields"
}

const plainValueOf = ({ kind }: AvroType, value: unknown): unknown => plainValueFor(plainKinds[kind] ?? "other", value)

export class AvroWriter {
  private buffer = Buffer.allocUnsafe(256)
  private at = 0
  private readonly steps = new Steps(limits.payloadBytesMax, "the value has too many parts")

  whole(type: AvroType, value: unknown): Buffer {
    this.value(type, value, 0)
    return this.buffer.subarray(0, this.at)
  }

  /** Returns the value in the base type of `type`. Throws `PayloadError` if a logical type cannot hold it. */
  baseOf(type: AvroType, value: unknown): unknown {
    const conversion = conversionOf(type)
    if (conversion === undefined) return plainValueOf(type, value)
    const base = this.converted(type, value)
    if (base === undefined) throw expected(conversion.expected)
    return base
  }

  /** Returns undefined unless `type` has a logical type that holds the value. */
  private converted(type: AvroType, given: unknown): unknown {
    const conversion = conversionOf(type)
    if (conversion === undefined) return undefined
    const value = meaningFor(conversion, given)
    if (fits(type, value)) return value
    this.steps.take(4)
    const base = conversion.write(value)
    return fits(type, base) ? base : undefined
  }

  /** Returns -1 if no branch holds the value. */
  private branchOf(branches: ReadonlyArray<AvroType>, given: unknown): number {
    const isPlainFit = (branch: AvroType) => {
      const conversion = conversionOf(branch)
      return fits(branch, conversion ? meaningFor(conversion, given) : plainValueOf(branch, given))
    }
    const isLogicalFit = (branch: AvroType) => this.converted(branch, given) !== undefined
    let index = -1
    if (given instanceof LogicalValue) {
      const isNamed = (branch: AvroType) => (logicalNameOf(branch) ?? branch.kind) === given.name
      index = branches.findIndex((branch) => isNamed(branch) && (isPlainFit(branch) || isLogicalFit(branch)))
      if (index < 0 && (given.value instanceof TimeValue || given.value instanceof Decimal))
        index = branches.findIndex(isLogicalFit)
    }
    const value = plainValueFor("other", given)
    if (index < 0 && (typeof value === "number" || typeof value === "bigint")) {
      index = exactBranch(branches, value)
      // The count of a time must not be written to a branch of another unit.
      if (index >= 0 && !isPlainFit(branches[index])) index = -1
    }
    if (index < 0) index = branches.findIndex(isPlainFit)
    return index < 0 ? branches.findIndex(isLogicalFit) : index
  }

  /** Answers where they begin. It may replace `buffer`. */
  private reserve(size: number): number {
    if (this.at + size > limits.payloadBytesMax) throw new PayloadError(`a payload has at most ${limits.payloadBytesMax} bytes`)
    if (this.at + size > this.buffer.length) this.buffer = Buffer.concat([this.buffer], 2 * (this.at + size))
    this.at += size
    return this.at - size
  }

  private byte(value: number): void {
    const at = this.reserve(1)
    this.buffer[at] = value
  }

  private long(value: number | bigint): void {
    if (typeof value === "number" && Math.abs(value) < 2 ** 52) {
      let rest = value < 0 ? -2 * value - 1 : 2 * value
      for (; rest > 0x7f; rest = Math.floor(rest / 128)) this.byte((rest % 128) | 0x80)
      this.byte(rest)
      return
    }
    let rest = (BigInt(value) << 1n) ^ (BigInt(value) >> 63n)
    for (; rest > 0x7fn; rest >>= 7n) this.byte(Number(rest & 0x7fn) | 0x80)
    this.byte(Number(rest))
  }

  private bytes(value: Uint8Array, hasLength: boolean): void {
    if (hasLength) this.long(value.length)
    const at = this.reserve(value.length)
    this.buffer.set(value, at)
  }

  private member(key: string | number, type: AvroType, value: unknown, depth: number): void {
    if (depth >= limits.payloadDepthMax) throw tooDeep()
    try {
      this.value(type, value, depth + 1)
    } catch (error) {
      throw within(key, error)
    }
  }

  private value(type: AvroType, given: unknown, depth: number): void {
    // A branch or a symbol is searched for.
    this.steps.take(type.kind === "union" || type.kind === "enum" ? 1 + (widthOf(type) >> 5) : 1)
    const value = type.kind === "union" ? (given ?? null) : this.baseOf(type, given ?? null)
    if (type.kind === "union") {
      const { branches } = type
      let index = this.branchOf(branches, value)
      // An optional value: its own type says best what is wrong.
      if (index < 0 && branches.length === 2 && fits(type, null)) index = branches.findIndex(({ kind }) => kind !== "null")
      if (index < 0) throw expected(`one of ${branches.map(nameOf).join(", ")}`)
      this.long(index)
      this.value(branches[index], value, depth)
    } else if (type.kind === "record") {
      if (!isFields(value)) throw expected(`a record ${type.name}`)
      for (const field of type.fields) {
        const member = own(value, field.name)
        if (member === undefined && !mayBeAbsent(field)) throw new PayloadError("is required", `/${field.name}`)
        this.member(
          field.name,
          field.type,
          member === undefined ? valueOfDefault(field.type, field.default ?? null) : member,
          depth
        )
      }
    } else if (type.kind === "bytes") this.bytes(bytesOf(value), true)
    else if (!fits(type, value)) throw expected(type.kind === "enum" ? `one of ${type.symbols.join(", ")}` : nameOf(type))
    else this.fitting(type, value, depth)
  }

  private fitting(type: AvroType, value: unknown, depth: number): void {
    if (type.kind === "boolean") this.byte(Number(value))
    else if (type.kind === "int" || type.kind === "long") this.long(value as number)
    else if (type.kind === "enum") this.long(type.symbols.indexOf(value as string))
    else if (type.kind === "string" || type.kind === "fixed") this.bytes(bytesOf(value), type.kind === "string")
    else if (type.kind === "float" || type.kind === "double") {
      const at = this.reserve(type.kind === "float" ? 4 : 8)
      if (type.kind === "float") this.buffer.writeFloatLE(Number(value), at)
      else this.buffer.writeDoubleLE(Number(value), at)
    } else if (type.kind === "array" || type.kind === "map") {
      const entries = type.kind === "map" ? Object.entries(value as Fields) : [...(value as Array<unknown>).entries()]
      if (entries.length > 0) this.long(entries.length)
      for (const [key, item] of entries) {
        if (typeof key === "string") this.bytes(Buffer.from(key), true)
        this.member(key, type.of, item, depth)
      }
      this.long(0)
    }
  }
}
