/**
 * The properties of a message as the remoting protocol writes them: name, U+0001, value, U+0002, and so on.
 */
import type { Properties } from "../core/Message.js"

export const parseProperties = (text: string): Properties => {
  const properties: Properties = new Map()
  for (let start = 0; start < text.length;) {
    const found = text.indexOf("\u0002", start)
    const end = found < 0 ? text.length : found
    const pair = text.slice(start, end)
    const middle = pair.indexOf("\u0001")
    if (middle > 0) properties.set(pair.slice(0, middle), pair.slice(middle + 1))
    start = end + 1
  }
  return properties
}

const isWritable = (text: string): boolean => !text.includes("\u0001") && !text.includes("\u0002")

/** Another protocol may have given more, or other characters, than this form has room for: such properties are left out. */
export const formatProperties = (properties: Properties, bytesMax: number): string => {
  let text = ""
  for (const [name, value] of properties) if (isWritable(name) && isWritable(value)) text += `${name}\u0001${value}\u0002`
  if (text.length * 3 <= bytesMax || Buffer.byteLength(text) <= bytesMax) return text
  // The short ones are kept, and so those that clients rely on.
  let left = bytesMax
  const pairs = text
    .slice(0, -1)
    .split("\u0002")
    .map((pair) => `${pair}\u0002`)
    .sort((one, other) => one.length - other.length)
  return pairs
    .filter((pair) => {
      left -= Buffer.byteLength(pair)
      return left >= 0
    })
    .join("")
}
