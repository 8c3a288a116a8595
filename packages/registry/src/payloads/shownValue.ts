/**
 * A decoded payload as the admin API shows it.
 */
import { type JsonReplacer, stringifyExact } from "@effectmq/schemas/json/ExactJson"
import { threadShares } from "@effectmq/runtime/memory/threadShares"
import type { ParsedSchema } from "../ParsedSchema.js"
import { PayloadError } from "../PayloadError.js"

export type ShownValue = { readonly json: string } | { readonly error: string }

/** The share for decoded values must be this many times the size of a payload, and of its text, which is copied several times. */
const [payloadCost, textCost] = [8, 2]

const checkSize = (bytes: number, cost: number): void => {
  if (bytes * cost > threadShares.decoding)
    throw new PayloadError("the value is too large to be shown by this node: see node.memoryBytes")
}

/**
 * For Avro and Protobuf: integers beyond 2^53 as text, bytes in Base64. A JSON payload keeps its numbers, with all their digits.
 * Names and symbols come from the schema, so a short payload can make a long text.
 */
const asText = (): JsonReplacer => {
  let length = 0
  return {
    replace: (value) => {
      if (typeof value === "string") checkSize((length += value.length), textCost)
      return typeof value === "bigint" ? String(value) : Buffer.isBuffer(value) ? value.toString("base64") : value
    }
  }
}

export const shownValue = (
  schemaOf: () => ParsedSchema,
  payload: Buffer,
  start: number,
  isFramed: boolean,
  message: string | undefined
): ShownValue => {
  try {
    checkSize(payload.length, payloadCost)
    const schema = schemaOf()
    const value = schema.decode(payload, start, isFramed, { isExact: true, message: isFramed ? undefined : message })
    return { json: stringifyExact(value, schema.type === "JSON" ? undefined : asText()) }
  } catch (error) {
    if (!(error instanceof PayloadError)) throw error
    return { error: error.message.slice(0, 1000) }
  }
}
