/**
 * What the object engine writes beside batches: JSON behind a first line that says what it is, how long it is, and its CRC-32C.
 *
 *     effectmq <kind> 1 <bytes of the JSON> <checksum, 8 hexadecimal digits>
 *     <JSON>
 *
 * Each ends with a line feed. 1 is the version of the form. Content that an earlier release must refuse gets a higher number.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import { definiteError } from "../WriteOutcome.js"

const firstLineBytesMax = 80

const checksum = (json: Buffer): string => crc32c(json).toString(16).padStart(8, "0")

export const encodeChecked = (kind: string, value: unknown, form = 1): Buffer => {
  const json = Buffer.from(JSON.stringify(value))
  return Buffer.concat([Buffer.from(`effectmq ${kind} ${form} ${json.length} ${checksum(json)}\n`), json, Buffer.from("\n")])
}

/** What was encoded, and where it ends; or how many bytes it takes to tell. Throws `corrupt`; `name` says of what. */
export const decodeChecked = <A>(
  kind: string,
  name: string,
  bytes: Buffer,
  formMax = 1
): { readonly value: A; readonly end: number } | { readonly neededBytes: number } => {
  const corrupt = (message: string) => definiteError({ reason: "corrupt", message: `${name}: ${message}` })
  const lineEnd = bytes.subarray(0, firstLineBytesMax).indexOf(10)
  const line = /^effectmq ([a-z]+) (\d+) (\d+) ([0-9a-f]{8})$/.exec(bytes.toString("latin1", 0, Math.max(0, lineEnd)))
  if (line === null || line[1] !== kind) throw corrupt(`this is no ${kind} of EffectMQ`)
  if (Number(line[2]) < 1 || Number(line[2]) > formMax) throw corrupt(`written by a later release (form ${line[2]})`)
  const end = lineEnd + 1 + Number(line[3])
  if (bytes.length < end + 1) return { neededBytes: end + 1 }
  const json = bytes.subarray(lineEnd + 1, end)
  if (checksum(json) !== line[4]) throw corrupt("its checksum is wrong")
  return { value: JSON.parse(json.toString()) as A, end: end + 1 }
}

/** The same of bytes that are all there. */
export const decodeWhole = <A>(kind: string, name: string, bytes: Buffer, formMax = 1): A => {
  const decoded = decodeChecked<A>(kind, name, bytes, formMax)
  if ("value" in decoded) return decoded.value
  throw definiteError({ reason: "corrupt", message: `${name}: its end is missing` })
}
