/**
 * A decoded value of an Avro logical type or of a well-known Protobuf message. See `DecodeOptions.hasLogicalValues`.
 */
import { TimeValue } from "./TimeValue.js"

export class LogicalValue {
  constructor(
    /** The name of its logical type. In an Avro union with a logical branch, a value of another branch has the name of that branch's type. */
    readonly name: string,
    /** Its meaning: a `Decimal`, a `TimeValue` or a plain value. Undefined if the bytes are not valid for the type. */
    readonly value: unknown,
    /** What the payload holds: the bytes, the integer or the fields of the message. */
    readonly base: unknown
  ) {}
}

/** Returns the meaning of a logical value, or its base if it has none. Any other value is returned as it is. */
export const meaningOf = (given: unknown): unknown =>
  given instanceof LogicalValue ? (given.value === undefined ? given.base : given.value) : given

/** Returns what stands for a decoded value in JSON. A time is text, because a number would not show its unit. It does not look into arrays and maps. */
export const jsonValueOf = (given: unknown): unknown => {
  const value = meaningOf(given)
  return value instanceof TimeValue ? value.text : value
}
