/**
 * Arguments of AMQP as people type them: a JSON object, or nothing.
 */
import { parseWithBigInts } from "@effectmq/schemas/json/ExactJson"

export const tableOf = (text: string): Readonly<Record<string, unknown>> => {
  if (text.trim() === "") return {}
  let value: unknown
  try {
    value = parseWithBigInts(text)
  } catch {
    value = undefined
  }
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw new Error('expected a JSON object, such as {"name": "value"}')
  }
  return value as Readonly<Record<string, unknown>>
}
