/**
 * A view keeps its whole buffer alive, and a substring keeps its whole string alive. Values that are kept for long use these copies.
 */

/** A copy in a buffer of its own. `Buffer.from` puts small copies into shared blocks of 8 KiB. */
export const ownCopy = (bytes: Uint8Array): Buffer => {
  const copy = Buffer.alloc(bytes.length)
  copy.set(bytes)
  return copy
}

/** For bytes that never change. They are copied only if they are less than half of their buffer. */
export const ownBytes = (bytes: Uint8Array): Uint8Array => (bytes.buffer.byteLength <= 2 * bytes.length ? bytes : ownCopy(bytes))

/** The beginning of a text, without a reference to its rest. */
export const ownPrefix = (text: string, lengthMax: number): string =>
  text.length <= lengthMax ? text : (JSON.parse(JSON.stringify(text.slice(0, lengthMax))) as string)
