/**
 * Collects the parts of a message that has not arrived whole yet.
 */
import { ownCopy } from "./OwnCopies.js"

/** The objects of a buffer take a few hundred bytes, so shorter parts are joined up to this size. */
const joinedBytesMax = 2048

/** Appends a part. However the sender cuts the message, the parts keep at most about twice their bytes in memory. */
export const keepPart = (parts: Array<Buffer>, part: Buffer): void => {
  const last = parts.at(-1)
  if (last !== undefined && last.length + part.length <= joinedBytesMax) {
    const joined = Buffer.alloc(last.length + part.length)
    joined.set(last)
    joined.set(part, last.length)
    parts[parts.length - 1] = joined
  } else parts.push(part.buffer.byteLength <= 2 * part.length ? part : ownCopy(part))
}
