/**
 * Decodes Avro's binary encoding in bounded steps and depth. Every byte must be used.
 */
import { isUtf8 } from "node:buffer"
import { type DecodingRoom, valueBytes } from "@effectmq/runtime/memory/DecodingRoom"
import { narrowed } from "@effectmq/schemas/json/ExactJson"
import { limits, payloadStepsMax } from "../../limits.js"
import { LogicalValue } from "../../logical/LogicalValue.js"
import { PayloadError, within } from "../../PayloadError.js"
import type { LogicalReader } from "../../logical/logicalValues.js"
import { expected, type Fields, setOwn, tooDeep } from "../../payloads/values.js"
import { type AvroType, conversionOf, logicalNameOf } from "./AvroType.js"

const logicalUnions = new WeakMap<ReadonlyArray<AvroType>, boolean>()

const hasLogicalBranch = (branches: ReadonlyArray<AvroType>): boolean => {
  if (!logicalUnions.has(branches)) logicalUnions.set(branches, branches.some(logicalNameOf))
  return logicalUnions.get(branches) === true
}

export class AvroReader {
  private steps: number

  /** Without `logical`, a value of a logical type is returned in its base type. */
  constructor(
    private readonly bytes: Buffer,
    private at: number,
    private readonly room: DecodingRoom | undefined,
    private readonly logical?: LogicalReader
  ) {
    this.steps = payloadStepsMax(bytes.length)
  }

  whole(type: AvroType): unknown {
    const value = this.value(type, 0)
    if (this.at < this.bytes.length) throw new PayloadError(`${this.bytes.length - this.at} bytes follow the value`)
    return value
  }

  /** Confluent's serializers write a whole value of the type `bytes` without its length. */
  rest(type: AvroType): unknown {
    return this.converted(type, this.bytes.subarray(this.at))
  }

  private converted(type: AvroType, base: unknown): unknown {
    const conversion = this.logical && conversionOf(type)
    return conversion === undefined ? base : this.logical?.read(logicalNameOf(type) as string, conversion, base)
  }

  /** A number or bytes could also be written to a logical branch of the union, so such a value keeps the name of its own branch. */
  private branch(branches: ReadonlyArray<AvroType>, depth: number): unknown {
    const branch = this.chosen(branches, "branch")
    const value = this.value(branch, depth)
    if (this.logical === undefined || value === null || !hasLogicalBranch(branches)) return value
    const isAmbiguous = typeof value === "number" || typeof value === "bigint" || value instanceof Uint8Array
    if (!isAmbiguous) return value
    this.room?.take(valueBytes.object)
    return new LogicalValue(branch.kind, value, value)
  }

  /** Answers where they begin. */
  private take(size: number | bigint): number {
    if (size < 0 || size > this.bytes.length - this.at) throw new PayloadError("the payload ends too early")
    this.at += Number(size)
    return this.at - Number(size)
  }

  private long(): number | bigint {
    const start = this.at
    let value = 0
    for (let factor = 1; factor < 2 ** 49; factor *= 128) {
      const byte = this.bytes[this.take(1)]
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return value % 2 === 0 ? value / 2 : -(value + 1) / 2
    }
    this.at = start
    let big = 0n
    for (let shift = 0n; shift < 70n; shift += 7n) {
      const byte = this.bytes[this.take(1)]
      big |= BigInt(byte & 0x7f) << shift
      if (byte < 0x80 && big >> 64n === 0n) return narrowed((big >> 1n) ^ -(big & 1n))
      if (byte < 0x80) break
    }
    throw expected("a long")
  }

  private slice(size: number | bigint): Buffer {
    this.room?.take(valueBytes.buffer)
    return this.bytes.subarray(this.take(size), this.at)
  }

  private string(): string {
    this.room?.take(valueBytes.string)
    const start = this.take(this.long())
    const text = this.bytes.toString("utf8", start, this.at)
    if (text.includes("\ufffd") && !isUtf8(this.bytes.subarray(start, this.at))) throw expected("UTF-8")
    return text
  }

  private chosen<A>(among: ReadonlyArray<A>, what: string): A {
    const index = this.long()
    if (index < 0 || index >= among.length) throw new PayloadError(`there is no ${what} ${index}`)
    return among[Number(index)]
  }

  /** The items in the next block; a negative count is followed by the block's size. */
  private blockCount(): number {
    const count = Number(this.long())
    if (count < 0) this.long()
    return Math.abs(count)
  }

  private member(key: string | number, type: AvroType, depth: number): unknown {
    if (depth >= limits.payloadDepthMax) throw tooDeep()
    this.room?.take(valueBytes.slot)
    try {
      return this.value(type, depth + 1)
    } catch (error) {
      throw within(key, error)
    }
  }

  private value(type: AvroType, depth: number): unknown {
    if (type.kind !== "union" && --this.steps < 0) throw new PayloadError("the payload holds too many values for its size")
    switch (type.kind) {
      case "null":
        return null
      case "boolean": {
        const byte = this.bytes[this.take(1)]
        if (byte > 1) throw expected("a boolean")
        return byte === 1
      }
      case "int": {
        const value = this.long()
        if (value < -(2 ** 31) || value >= 2 ** 31) throw expected("an int")
        return this.converted(type, value)
      }
      case "long":
        return this.converted(type, this.long())
      case "float":
        return this.bytes.readFloatLE(this.take(4))
      case "double":
        return this.bytes.readDoubleLE(this.take(8))
      case "bytes":
        return this.converted(type, this.slice(this.long()))
      case "fixed":
        return this.converted(type, this.slice(type.size))
      case "string":
        return this.string()
      case "enum":
        return this.chosen(type.symbols, "symbol")
      case "union":
        return this.branch(type.branches, depth)
      case "record": {
        this.room?.take(valueBytes.object)
        const record: Fields = {}
        for (const field of type.fields) setOwn(record, field.name, this.member(field.name, field.type, depth))
        return record
      }
      case "array": {
        this.room?.take(valueBytes.list)
        const items: Array<unknown> = []
        for (let left = this.blockCount(); left > 0; left = left > 1 ? left - 1 : this.blockCount()) {
          items.push(this.member(items.length, type.of, depth))
        }
        return items
      }
      case "map": {
        this.room?.take(valueBytes.list)
        const map: Fields = {}
        for (let left = this.blockCount(); left > 0; left = left > 1 ? left - 1 : this.blockCount()) {
          const key = this.string()
          setOwn(map, key, this.member(key, type.of, depth))
        }
        return map
      }
    }
  }
}
