/**
 * The properties of a message as the remoting protocol writes them: name, U+0001, value, U+0002, and so on.
 */
export type Properties = Map<string, string>

export const parseProperties = (text: string): Properties => {
  const properties: Properties = new Map()
  for (let start = 0; start < text.length; ) {
    const found = text.indexOf("\u0002", start)
    const end = found < 0 ? text.length : found
    const middle = text.indexOf("\u0001", start)
    if (middle > start && middle < end) properties.set(text.slice(start, middle), text.slice(middle + 1, end))
    start = end + 1
  }
  return properties
}
