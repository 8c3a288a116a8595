import { expect, it } from "vitest"
import { isBase64Of } from "../src/admin/isBase64Of.js"

const isValid = (text: string): boolean => isBase64Of(Buffer.from(text, "base64"), text)

it.each([0, 1, 2, 3, 24_576, 24_577, 100_001])("accepts the base64 of %i bytes, and refuses a damaged one", (length) => {
  const text = Buffer.from(Array.from({ length }, (_, at) => at % 251)).toString("base64")
  const spellings = [text, text.replaceAll("=", ""), text.replace(/.{76}/g, "$&\r\n")]
  expect(spellings.map(isValid)).toEqual([true, true, true])
  const middle = text.length / 2
  const damaged = [`${text}!`, `!${text}`, `${text.slice(0, middle)}*${text.slice(middle)}`]
  expect(damaged.map(isValid)).toEqual([false, false, false])
})
