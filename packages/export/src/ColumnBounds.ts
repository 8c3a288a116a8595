/**
 * The metrics by which Iceberg's readers skip a data file: a column's nulls and NaNs, and bounds for its other values.
 *
 * The bounds are encoded as in appendix D of the table specification, "Binary single-value serialization".
 */
import type { ColumnMetrics } from "@effectmq/schemas/rpc/IcebergRpcs"
import type { ColumnType } from "./ColumnType.js"

type Value = boolean | number | bigint | Buffer

const codePointsMax = 16

const isBelow = (one: Value, other: Value): boolean => (typeof one === "object" ? one.compare(other as Buffer) < 0 : one < other)

/** A shortened upper bound is rounded up. Returns undefined if no short text is great enough. */
const textBound = (text: string, isUpper: boolean): string | undefined => {
  const all = Array.from(text, (character) => character.codePointAt(0) as number)
  const kept = all.slice(0, codePointsMax)
  if (!isUpper || all.length === kept.length) return String.fromCodePoint(...kept)
  const at = kept.findLastIndex((point) => point < 0x10ffff)
  return at < 0 ? undefined : String.fromCodePoint(...kept.slice(0, at), kept[at] === 0xd7ff ? 0xe000 : kept[at] + 1)
}

/** The fewest bytes of two's complement, with the most significant first. */
const unscaledBytes = (value: bigint): Buffer => {
  let size = 1
  while (BigInt.asIntN(8 * size, value) !== value) size++
  const digits = BigInt.asUintN(8 * size, value).toString(16)
  return Buffer.from(digits.padStart(2 * size, "0"), "hex")
}

export class ColumnBounds {
  private nulls = 0
  private nans = 0
  private least: Value | undefined
  private greatest: Value | undefined

  constructor(
    private readonly id: number,
    private readonly type: ColumnType["type"]
  ) {}

  add(cell: unknown): void {
    if (cell === null) this.nulls++
    else if (Number.isNaN(cell)) this.nans++
    else if (this.type !== "bytes") {
      // Text is ordered by its bytes in UTF-8. This slice has more code points than a bound, unless it is the whole text.
      const value = typeof cell === "string" ? Buffer.from(cell.slice(0, 2 * codePointsMax + 1)) : (cell as Value)
      if (this.least === undefined || isBelow(value, this.least)) this.least = value
      if (this.greatest === undefined || isBelow(this.greatest, value)) this.greatest = value
    }
  }

  metrics(): ColumnMetrics {
    const { greatest, id, least, nans, nulls, type } = this
    const bound = (value: Value | undefined, isUpper: boolean) =>
      value === undefined ? undefined : this.encode(value, isUpper)?.toString("base64")
    const isFloating = type === "float" || type === "double"
    return { id, nulls, nans: isFloating ? nans : undefined, lower: bound(least, false), upper: bound(greatest, true) }
  }

  private encode(value: Value, isUpper: boolean): Buffer | undefined {
    const { type } = this
    if (typeof value === "object") {
      const text = textBound(value.toString(), isUpper)
      return text === undefined ? undefined : Buffer.from(text)
    }
    if (typeof value === "boolean") return Buffer.of(Number(value))
    if (type === "decimal") return unscaledBytes(BigInt(value))
    const bytes = Buffer.alloc(typeof value === "bigint" || type === "double" ? 8 : 4)
    // Iceberg orders -0 before 0.
    const zero = isUpper ? 0 : -0
    if (typeof value === "bigint") bytes.writeBigInt64LE(value)
    else if (type === "double") bytes.writeDoubleLE(value || zero)
    else if (type === "float") bytes.writeFloatLE(value || zero)
    else bytes.writeInt32LE(value)
    return bytes
  }
}
