/**
 * Checks the result of Node's base64 decoder, which skips what it cannot read. White space and padding are optional.
 */

/** A multiple of three, so that only the last slice is padded. */
const base64SliceBytes = 3 * 8192

/** Compares slice by slice, because copies of several megabytes would stay until a full garbage collection. */
export const isBase64Of = (bytes: Buffer, text: string): boolean => {
  const digits = /\s|=[^=]/.test(text) ? text.replace(/\s|=/g, "") : text
  let at = 0
  for (let from = 0; from < bytes.length; from += base64SliceBytes) {
    const slice = bytes.toString("base64", from, from + base64SliceBytes).replace(/=+$/, "")
    if (!digits.startsWith(slice, at)) return false
    at += slice.length
  }
  return /^=*$/.test(digits.slice(at))
}
