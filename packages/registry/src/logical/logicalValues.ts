/**
 * What Avro and Protobuf share in decoding and encoding logical values.
 */
import { type DecodingRoom, valueBytes } from "@effectmq/runtime/memory/DecodingRoom"
import { DecimalText, integerOf, narrowed, VerbatimNumber } from "@effectmq/schemas/json/ExactJson"
import { payloadStepsMax } from "../limits.js"
import type { Conversion } from "./Conversion.js"
import { Decimal } from "./Decimal.js"
import { LogicalValue, meaningOf } from "./LogicalValue.js"
import { timeMeaningOf } from "./TimeCount.js"
import { TimeValue } from "./TimeValue.js"
import { isFields, Steps } from "../payloads/values.js"

/** Converts the logical values of one payload, in bounded work: a decimal of three bytes can have hundreds of digits. */
export class LogicalReader {
  private readonly steps: Steps

  constructor(
    payloadBytes: number,
    private readonly room: DecodingRoom | undefined
  ) {
    this.steps = new Steps(payloadStepsMax(payloadBytes), "the payload holds too many values for its size")
  }

  /** An integer or a message without a meaning stays as it is. Bytes do not, because they could pass for text or for another number. */
  read(name: string, conversion: Conversion, base: unknown): unknown {
    const value = conversion.read(base)
    const digits = value instanceof Decimal ? value.text.length : 0
    this.steps.take(4 + (digits >> 3))
    this.room?.take(valueBytes.logical + digits)
    return value === undefined && !(base instanceof Uint8Array) ? base : new LogicalValue(name, value, base)
  }
}

/** The value to give to a conversion's `write`. */
export const meaningFor = ({ plainUnitNs }: Conversion, given: unknown): unknown =>
  plainUnitNs === undefined ? meaningOf(given) : timeMeaningOf(given, plainUnitNs)

export type PlainKind = "integer" | "string" | "bytes" | "fields" | "other"

/** Adapts a value to a type that has no logical type. A time becomes text for a string, and otherwise the count of its units. */
export const plainValueFor = (kind: PlainKind, given: unknown): unknown => {
  if (typeof given !== "object" || given === null) return given
  const value = meaningOf(given)
  if (given instanceof LogicalValue) {
    if (kind === "bytes" && given.base instanceof Uint8Array) return given.base
    if (kind === "fields" && (value instanceof TimeValue || !isFields(value))) return given.base
  }
  if (value instanceof TimeValue) return kind === "string" ? value.text : narrowed(value.units)
  if (!(value instanceof DecimalText)) return value
  if (kind === "string" && value instanceof Decimal) return value.text
  const integer = kind === "integer" ? integerOf(value) : undefined
  return integer !== undefined ? narrowed(integer) : value instanceof VerbatimNumber ? Number(value) : value
}
