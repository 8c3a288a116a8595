/**
 * Encodes and decodes the frames of `retained/1`.
 */
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { RetainedHeader } from "@effectmq/schemas/rpc/RetainedMessages"

export const encodeFrame = (header: RetainedHeader, batch?: Uint8Array): Buffer => {
  const json = JSON.stringify(header)
  const jsonBytes = Buffer.byteLength(json)
  const frame = Buffer.allocUnsafe(4 + jsonBytes + (batch?.length ?? 0))
  frame.writeUInt32BE(jsonBytes, 0)
  frame.write(json, 4)
  if (batch !== undefined) frame.set(batch, 4 + jsonBytes)
  return frame
}

/** Throws if the frame is invalid, which ends the connection. The batch may be empty. */
export const decodeFrame = (bytes: Uint8Array): { readonly header: RetainedHeader; readonly batch: Buffer } => {
  const frame = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const end = 4 + frame.readUInt32BE(0)
  return { header: parseChecked(RetainedHeader, frame.toString("utf8", 4, end)), batch: frame.subarray(end) }
}
