/**
 * Writes the content of a message: its header frame and as many body frames as the reader's `frame_max` asks for. What came framed and
 * fits leaves by one copy; only the channel numbers are put in.
 */
import { putInt32 } from "@effectmq/bytes/putInt32"
import { type AmqpMessage, beforeProperties, frameEnd } from "../../messages/AmqpMessage.js"
import { frameExtraBytes, frameHeadBytes, FrameType } from "./Frames.js"

/** The part of a connection that this needs. */
export interface ContentOutput {
  buffer: Buffer
  length: number
  reserve(size: number): void
  writeRange(source: Buffer, start: number, end: number): number
  writeShared(bytes: Buffer): void
}

/** Bodies from this size on are not copied. */
const sharedBytesMin = 32 * 1024

export const writeContent = (output: ContentOutput, message: AmqpMessage, channel: number, frameMax: number): void => {
  const { bytes, propertiesStart, propertiesEnd, bodyStart, bodyEnd } = message
  const bodySize = bodyEnd - bodyStart
  if (!message.isFramed || bodySize === 0 || bodySize >= sharedBytesMin || bodySize + frameExtraBytes > frameMax) {
    writeApart(output, message, channel, frameMax)
    return
  }
  const at = output.writeRange(bytes, propertiesStart - beforeProperties, bodyEnd + 1)
  const target = output.buffer
  const body = at + beforeProperties + propertiesEnd - propertiesStart + 1
  target[at + 1] = target[body + 1] = channel >>> 8
  target[at + 2] = target[body + 2] = channel
}

const putFrameHead = (target: Buffer, at: number, type: number, channel: number, size: number): void => {
  target[at] = type
  target[at + 1] = channel >>> 8
  target[at + 2] = channel
  putInt32(target, at + 3, size)
}

/** The way of all that was read from storage. */
const writeApart = (output: ContentOutput, message: AmqpMessage, channel: number, frameMax: number): void => {
  const { bytes, propertiesStart, propertiesEnd, bodyStart, bodyEnd } = message
  const size = propertiesEnd - propertiesStart
  output.reserve(beforeProperties)
  const { buffer, length } = output
  putFrameHead(buffer, length, FrameType.header, channel, 12 + size)
  putInt32(buffer, length + 7, 60 << 16)
  putInt32(buffer, length + 11, Math.floor((bodyEnd - bodyStart) / 0x100000000))
  putInt32(buffer, length + 15, bodyEnd - bodyStart)
  output.length = length + beforeProperties
  output.writeRange(bytes, propertiesStart, propertiesEnd)
  writeByte(output, frameEnd)
  const partMax = frameMax - frameExtraBytes
  for (let from = bodyStart; from < bodyEnd; from += partMax) {
    const until = Math.min(bodyEnd, from + partMax)
    output.reserve(frameHeadBytes)
    putFrameHead(output.buffer, output.length, FrameType.body, channel, until - from)
    output.length += frameHeadBytes
    if (until - from >= sharedBytesMin) output.writeShared(bytes.subarray(from, until))
    else output.writeRange(bytes, from, until)
    writeByte(output, frameEnd)
  }
}

const writeByte = (output: ContentOutput, byte: number): void => {
  output.reserve(1)
  output.buffer[output.length++] = byte
}
