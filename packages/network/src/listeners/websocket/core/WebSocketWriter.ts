/**
 * Makes WebSocket messages of what a protocol has written: one for each of its packets, because some clients look at no more than the
 * first packet of a message.
 *
 * A packet whose payload is written apart from its beginning, because it is large and shared, is one message of two frames.
 */
import { opcodes } from "./WebSocketReader.js"

/** The size of the packet that begins at `at`; 0 where that cannot be told: all there is is one message then. */
export type PacketSizeAt = (written: Buffer, at: number) => number

/** What is at least so large is sent from where it is, behind its header, and not copied. */
const copiedBytesMax = 16 * 1024

const last = 0x80

const headerSize = (length: number): number => (length < 126 ? 2 : length < 65_536 ? 4 : 10)

const writeHeader = (buffer: Buffer, at: number, first: number, length: number): number => {
  buffer[at] = first
  if (length < 126) buffer[at + 1] = length
  else if (length < 65_536) {
    buffer[at + 1] = 126
    buffer.writeUInt16BE(length, at + 2)
  } else {
    buffer[at + 1] = 127
    buffer.writeUInt32BE(0, at + 2)
    buffer.writeUInt32BE(length, at + 6)
  }
  return at + headerSize(length)
}

export const controlFrame = (opcode: number, payload: Buffer): Buffer =>
  Buffer.concat([Buffer.of(last | opcode, payload.length), payload])

export class WebSocketWriter {
  /** Bytes still to come of a packet that has begun. */
  private left = 0

  constructor(private readonly packetSizeAt: PacketSizeAt) {}

  /** The same bytes in frames, to be written one after the other. */
  frames(bytes: Buffer): ReadonlyArray<Buffer> {
    const end = bytes.length
    if (end > copiedBytesMax && this.sizeAt(bytes, 0) >= end) {
      const header = Buffer.allocUnsafe(headerSize(end))
      this.begin(header, 0, bytes, 0)
      return [header, bytes]
    }
    let size = end
    for (let at = 0; at < end;) {
      const length = Math.min(this.sizeAt(bytes, at), end - at)
      size += headerSize(length)
      at += length
    }
    const framed = Buffer.allocUnsafe(size)
    for (let at = 0, to = 0; at < end;) {
      const length = Math.min(this.sizeAt(bytes, at), end - at)
      to = this.begin(framed, to, bytes, at)
      to += bytes.copy(framed, to, at, at + length)
      at += length
    }
    return [framed]
  }

  /** How many of the bytes to pass to `frames`, if it may get only `bytesMax` at a time. The cut never divides the header of a packet. */
  pieceLength(bytes: Buffer, bytesMax: number): number {
    if (bytes.length <= bytesMax) return bytes.length
    let length = 0
    for (let next = this.sizeAt(bytes, 0); next <= bytesMax; next += this.sizeAt(bytes, next)) length = next
    return length === 0 ? bytesMax : length
  }

  /** What there is of the packet at `at`, or of the one that goes on there. */
  private sizeAt(bytes: Buffer, at: number): number {
    if (at === 0 && this.left > 0) return this.left
    return this.packetSizeAt(bytes, at) || bytes.length - at
  }

  /** Writes the header of the frame for what begins at `at`; gives where it ends. */
  private begin(buffer: Buffer, to: number, bytes: Buffer, at: number): number {
    const goesOn = at === 0 && this.left > 0
    const size = this.sizeAt(bytes, at)
    const length = Math.min(size, bytes.length - at)
    this.left = size - length
    const opcode = goesOn ? opcodes.continuation : opcodes.binary
    return writeHeader(buffer, to, this.left === 0 ? last | opcode : opcode, length)
  }
}
