/**
 * A decimal of a schema. It is written with all the digits of its scale, so 19.90 stays 19.90.
 */
import { DecimalText, type ExactNumber, integerDigitsMax } from "@effectmq/schemas/json/ExactJson"

/** The number `units * 10^-scale`. */
export interface Scaled {
  readonly units: bigint
  readonly scale: number
}

export const decimalText = ({ scale, units }: Scaled): string => {
  if (scale <= 0) return String(units * 10n ** BigInt(-scale))
  const digits = String(units < 0n ? -units : units).padStart(scale + 1, "0")
  return `${units < 0n ? "-" : ""}${digits.slice(0, -scale)}.${digits.slice(-scale)}`
}

const syntax = /^([+-]?)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i

export class Decimal extends DecimalText implements Scaled {
  constructor(
    readonly units: bigint,
    readonly scale: number
  ) {
    super(decimalText({ units, scale }))
  }

  /** A double counts as its shortest decimal form. Returns undefined unless the value is a finite number of reasonable length. */
  static of(value: ExactNumber | string): Decimal | undefined {
    if (value instanceof Decimal) return value
    const text = String(value)
    const [, sign, whole = "", fraction = "", power = "0"] = (text.length <= 2 * integerDigitsMax && syntax.exec(text)) || []
    const scale = fraction.length - Number(power)
    if (whole + fraction === "" || Math.abs(scale) > integerDigitsMax) return undefined
    return new Decimal(BigInt(sign + whole + fraction), scale)
  }

  /** The bytes are a big-endian integer in two's complement. Returns undefined if the number is of unreasonable length. */
  static ofBytes(bytes: Buffer, scale: number): Decimal | undefined {
    if (bytes.length > integerDigitsMax || !(Math.abs(scale) <= integerDigitsMax)) return undefined
    return new Decimal(BigInt.asIntN(8 * bytes.length, BigInt(`0x0${bytes.toString("hex")}`)), scale)
  }

  /** The number of digits of `units`. */
  get precision(): number {
    return String(this.units < 0n ? -this.units : this.units).length
  }

  /** Writes `units` in the fewest bytes of two's complement, but in no fewer than `sizeMin`. */
  toBytes(sizeMin = 1): Buffer {
    const bits = (this.units < 0n ? ~this.units : this.units).toString(2).length + 1
    const size = Math.max(sizeMin, Math.ceil(bits / 8))
    const digits = BigInt.asUintN(8 * size, this.units).toString(16)
    return Buffer.from(digits.padStart(2 * size, "0"), "hex")
  }

  /** Returns the units at another scale, or undefined if that would drop a digit other than 0. */
  unitsAt(scale: number): bigint | undefined {
    const factor = 10n ** BigInt(Math.abs(scale - this.scale))
    return scale >= this.scale ? this.units * factor : this.units % factor === 0n ? this.units / factor : undefined
  }
}
