/**
 * The messages of PostgreSQL's wire protocol, version 3.
 *
 * | field | size |
 * | --- | --- |
 * | type, as a letter; absent in a client's first message | 1 |
 * | length of the rest, including this field | 4 |
 * | body, whose strings end with a zero byte | |
 */
import { type Bytes, concat, int32 } from "../clients/wire.js"

export interface Message {
  readonly type: string
  readonly body: Buffer
}

export const text = (value: string): Buffer => Buffer.from(`${value}\0`)

export const message = (type: string, ...parts: ReadonlyArray<Bytes>): Message => ({ type, body: concat(parts) })

export const encode = (messages: ReadonlyArray<Message>): Buffer =>
  Buffer.concat(messages.flatMap(({ body, type }) => [Buffer.from(type), int32(body.length + 4), body]))

/** The complete messages that `bytes` begin with, and the bytes after them. */
export const decode = (bytes: Buffer): { readonly messages: ReadonlyArray<Message>; readonly rest: Buffer } => {
  const messages: Array<Message> = []
  let at = 0
  while (at + 5 <= bytes.length) {
    const end = at + 1 + Math.max(4, bytes.readUInt32BE(at + 1))
    if (end > bytes.length) break
    messages.push({ type: String.fromCharCode(bytes[at]), body: bytes.subarray(at + 5, end) })
    at = end
  }
  return { messages, rest: bytes.subarray(at) }
}

/** The string at a position, and the bytes after it. */
export const textAt = (body: Buffer, at = 0): readonly [text: string, rest: Buffer] => {
  const end = body.indexOf(0, at)
  if (end < 0) throw new RangeError("a string has no end")
  return [body.toString("utf8", at, end), body.subarray(end + 1)]
}

/** A count and that many values, as in `DataRow` and `Bind`. */
export const valuesOf = (bytes: Buffer): ReadonlyArray<string | null> => {
  let at = 2
  return Array.from({ length: bytes.readUInt16BE(0) }, () => {
    const length = bytes.readInt32BE(at)
    at += 4 + Math.max(0, length)
    return length < 0 ? null : bytes.toString("utf8", at - length, at)
  })
}

/** The SQLSTATE and the text of an `ErrorResponse`. */
export const errorOf = ({ body }: Message): { readonly code: string; readonly text: string } => {
  const fields = body.toString().split("\0")
  const field = (letter: string) => fields.find((one) => one.startsWith(letter))?.slice(1) ?? ""
  return { code: field("C"), text: field("M") }
}
