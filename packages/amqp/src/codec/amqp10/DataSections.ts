/**
 * A body of several data sections [AMQP-1.0 3.2.6]. Other protocols read the joined bytes of the sections.
 */
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { isDataMark } from "./Sections.js"

export interface DataSections {
  /** The descriptor, format code and size of each section, one after another. */
  readonly heads: Buffer
  readonly joined: Buffer
}

/** Returns the length of the head of the data section that begins at `at`, or 0 if none begins there. */
const headBytesAt = (bytes: Buffer, at: number): number => {
  if (at + 5 > bytes.length || !isDataMark(bytes.readUInt32BE(at))) return 0
  return bytes[at + 3] === 0xa0 ? 5 : at + 8 <= bytes.length ? 8 : 0
}

const sizeAt = (bytes: Buffer, at: number, headBytes: number): number => bytes.readUIntBE(at + 4, headBytes - 4)

/** Returns undefined unless the encoded body consists of data sections. */
export const splitDataSections = (body: Buffer): DataSections | undefined => {
  if (headBytesAt(body, 0) === 0) return undefined
  const [heads, joined] = [new ByteWriter(), new ByteWriter({ sizeBytes: body.length })]
  for (let at = 0; at < body.length;) {
    const headBytes = headBytesAt(body, at)
    if (headBytes === 0) return undefined
    const end = at + headBytes + sizeAt(body, at, headBytes)
    if (end > body.length) return undefined
    heads.bytes(body, at, at + headBytes)
    joined.bytes(body, at + headBytes, end)
    at = end
  }
  return { heads: heads.view(), joined: joined.view() }
}

/** Reverses `splitDataSections`. Returns undefined if the heads do not describe exactly the joined bytes. */
export const encodeDataSections = ({ heads, joined }: DataSections): Buffer | undefined => {
  const body = new ByteWriter({ sizeBytes: heads.length + joined.length })
  let taken = 0
  for (let at = 0; at < heads.length;) {
    const headBytes = headBytesAt(heads, at)
    if (headBytes === 0) return undefined
    const end = taken + sizeAt(heads, at, headBytes)
    if (end > joined.length) return undefined
    body.bytes(heads, at, at + headBytes)
    body.bytes(joined, taken, end)
    at += headBytes
    taken = end
  }
  return taken === joined.length ? body.view() : undefined
}
