/**
 * A bounded cache of parsed texts.
 */
import { Cache } from "@effectmq/runtime/caches/Cache"

const lengthMax = 1024

/** Returns the same object for a short text that recurs, so that callers can compare and cache by identity. */
export const interned = <A>(parse: (text: string) => A): ((text: string) => A) => {
  const known = new Cache<string, A>({ bytesMax: 4 * 1024 * 1024 })
  return (text) => {
    let value = known.get(text)
    if (value !== undefined) return value
    value = parse(text)
    if (text.length <= lengthMax) known.set(text, value, 8 * text.length)
    return value
  }
}
