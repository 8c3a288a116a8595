/**
 * A request or response of the remoting protocol.
 *
 *     u32 length of the rest | u8 header format: 0 JSON, 1 binary | u24 header length | header | body
 *
 * The binary header: i16 code, u8 language, i16 version, i32 opaque, i32 flag, i32 length and remark, i32 length and fields, each of them
 * i16 length and name, i32 length and value. Clients read either format, whichever they send.
 */
export type Fields = Readonly<Record<string, unknown>>

export interface Command {
  readonly code: number
  /** Pairs a response with its request. */
  readonly opaque: number
  readonly flag: number
  readonly fields: Fields
  readonly body: Buffer
  readonly remark?: string | undefined
}

export const commandFlag = { response: 1, oneWay: 2 } as const

export const isOneWay = ({ flag }: Command): boolean => (flag & commandFlag.oneWay) !== 0

export class MalformedCommand extends Error {}

const headerBytesMax = 256 * 1024
/** Apache RocketMQ 5.2. Clients send SQL92 filters only to a broker of 4.1 or later. */
const version = 453

const textAt = (bytes: Buffer, start: number, length: number): string => {
  if (length < 0 || start + length > bytes.length) throw new RangeError("a text ends outside of the header")
  return bytes.toString("utf8", start, start + length)
}

const binaryHeader = (bytes: Buffer, body: Buffer): Command => {
  const remarkBytes = bytes.readInt32BE(13)
  const remark = textAt(bytes, 17, remarkBytes)
  const fields: Record<string, string> = Object.create(null)
  const end = 21 + remarkBytes + bytes.readInt32BE(17 + remarkBytes)
  for (let at = 21 + remarkBytes; at < end;) {
    const nameBytes = bytes.readInt16BE(at)
    const name = textAt(bytes, at + 2, nameBytes)
    const valueBytes = bytes.readInt32BE(at + 2 + nameBytes)
    fields[name] = textAt(bytes, at + 6 + nameBytes, valueBytes)
    at += 6 + nameBytes + valueBytes
  }
  return { code: bytes.readInt16BE(0), opaque: bytes.readInt32BE(5), flag: bytes.readInt32BE(9), fields, body, remark }
}

const jsonHeader = (text: string, body: Buffer): Command => {
  const { code, extFields, flag = 0, opaque = 0, remark } = JSON.parse(text)
  if (![code, flag, opaque].every(Number.isInteger)) throw new RangeError("code, flag and opaque must be integers")
  return { code, opaque, flag, fields: typeof extFields === "object" && extFields !== null ? extFields : {}, body, remark }
}

/** Of a frame without its length. @throws MalformedCommand */
export const decodeCommand = (frame: Buffer): Command => {
  try {
    const end = 4 + frame.readUIntBE(1, 3)
    if (end > Math.min(frame.length, headerBytesMax)) throw new RangeError(`a header of ${end - 4} bytes`)
    if (frame[0] === 0) return jsonHeader(frame.toString("utf8", 4, end), frame.subarray(end))
    if (frame[0] === 1) return binaryHeader(frame.subarray(4, end), frame.subarray(end))
    throw new RangeError(`unknown header format ${frame[0]}`)
  } catch (error) {
    throw new MalformedCommand(`malformed command: ${(error as Error).message.slice(0, 200)}`)
  }
}

export interface Output {
  buffer: Buffer
  length: number
  reserve(size: number): void
}

export interface Outgoing {
  readonly code: number
  readonly fields?: Readonly<Record<string, string | undefined>> | undefined
  readonly body?: Buffer | undefined
  readonly remark?: string | undefined
}

/** Writes all but the body, which the caller appends. */
export const writeHead = (output: Output, { body, code, fields = {}, remark }: Outgoing, opaque: number, flag: number): void => {
  const header = JSON.stringify({ code, flag, opaque, language: "OTHER", version, remark, extFields: fields })
  output.reserve(8 + header.length * 3)
  const { buffer, length: at } = output
  const headerBytes = buffer.write(header, at + 8)
  buffer.writeUInt32BE(4 + headerBytes + (body?.length ?? 0), at)
  buffer.writeUInt32BE(headerBytes, at + 4)
  output.length = at + 8 + headerBytes
}

/** Some clients send numbers and flags as such. */
export const fieldText = (value: unknown): string | undefined =>
  typeof value === "string" ? value : typeof value === "number" || typeof value === "boolean" ? String(value) : undefined

/** What a signature covers before the body: the values of all other fields, in the order of their names. */
export const signedText = (fields: Fields): string => {
  let text = ""
  for (const name of Object.keys(fields).sort()) if (name !== "Signature") text += fieldText(fields[name]) ?? ""
  return text
}
