/**
 * Reads the frames of a WebSocket client [RFC 6455, 5.2] and hands on what is in them as it comes: nothing of a message is gathered,
 * so the protocol judges its packets one by one, however many come in one message.
 *
 *     byte 0      FIN, three reserved bits, opcode
 *     byte 1      MASK (always set by clients), length; 126: two more bytes of it, 127: eight
 *     4 bytes     mask
 *     payload     each byte XOR one of the mask's, in turn
 */
import { websocketUnmask } from "node:http"

declare module "node:http" {
  /** XORs the buffer in place with the four bytes of the key. Node's typings lack this function. */
  function websocketUnmask(buffer: Uint8Array, key: Uint8Array): void
}

/** Below this size, the call into Node costs more than a loop. */
const nativeUnmaskBytesMin = 128
const rotatedMask = new Uint8Array(4)

export const opcodes = { continuation: 0, text: 1, binary: 2, close: 8, ping: 9, pong: 10 } as const

/** Why nothing more is read. */
export type FrameFault = "protocol-error" | "frame-too-large" | "text"

export interface FrameHandler {
  /** Payload of binary messages, in the memory of the chunk that it came in. */
  onBytes(bytes: Buffer): void
  onControl(opcode: number, payload: Buffer): void
  /** The last call. */
  onFault(fault: FrameFault): void
}

const controlBytesMax = 125
const nothing = Buffer.alloc(0)

const isMasked = (header: Buffer): boolean => ((header[1] as number) & 0x80) !== 0

/** Bytes of the header that begins so, as far as is known. */
const headerSizeOf = (header: Buffer, known: number): number => {
  // Without a mask it is refused, and nobody need wait for more.
  if (known < 2 || !isMasked(header)) return 2
  const length = (header[1] as number) & 127
  return length < 126 ? 6 : length === 126 ? 8 : 14
}

export class WebSocketReader {
  private readonly header = Buffer.allocUnsafe(14)
  private headerLength = 0
  /** Where the mask is in the header. */
  private maskAt = 0
  private masked = 0
  /** Payload of the frame that is still to come. */
  private left = 0
  private opcode = 0
  private isLast = true
  /** Bytes of the message so far; -1 between messages. */
  private messageBytes = -1
  private control: Buffer = nothing
  private controlLength = 0
  private broken = false

  constructor(
    private readonly handler: FrameHandler,
    private readonly messageBytesMax: number
  ) {}

  /** Takes a chunk, and unmasks it where it is. */
  push(chunk: Buffer): void {
    let at = 0
    while (at < chunk.length && !this.broken) at = this.left > 0 ? this.takePayload(chunk, at) : this.takeHeader(chunk, at)
  }

  private takeHeader(chunk: Buffer, start: number): number {
    const { header } = this
    let at = start
    while (at < chunk.length) {
      header[this.headerLength++] = chunk[at++] as number
      if (this.headerLength < headerSizeOf(header, this.headerLength)) continue
      this.headerLength = 0
      this.begin()
      break
    }
    return at
  }

  private begin(): void {
    const { header } = this
    const first = header[0] as number
    if ((first & 0x70) !== 0 || !isMasked(header)) return this.fault("protocol-error")
    const short = (header[1] as number) & 127
    const length = short < 126 ? short : short === 126 ? header.readUInt16BE(2) : Number(header.readBigUInt64BE(2))
    this.opcode = first & 15
    this.isLast = (first & 0x80) !== 0
    this.maskAt = short < 126 ? 2 : short === 126 ? 4 : 10
    this.masked = 0
    const isControl = this.opcode >= opcodes.close
    if (isControl ? !this.beginControl(length) : !this.beginData(length)) return
    this.left = length
    if (length === 0) this.finish()
  }

  private beginControl(length: number): boolean {
    if (this.opcode > opcodes.pong || !this.isLast || length > controlBytesMax) {
      this.fault("protocol-error")
      return false
    }
    this.control = length === 0 ? nothing : Buffer.allocUnsafe(length)
    this.controlLength = 0
    return true
  }

  private beginData(length: number): boolean {
    const goesOn = this.opcode === opcodes.continuation
    if (this.opcode === opcodes.text) this.fault("text")
    else if (this.opcode > opcodes.binary || goesOn !== this.messageBytes >= 0) this.fault("protocol-error")
    else {
      this.messageBytes = length + (goesOn ? this.messageBytes : 0)
      if (this.messageBytes > this.messageBytesMax || !Number.isSafeInteger(this.messageBytes)) this.fault("frame-too-large")
    }
    return !this.broken
  }

  private takePayload(chunk: Buffer, start: number): number {
    const end = Math.min(chunk.length, start + this.left)
    const { header, maskAt, masked } = this
    const payload = start === 0 && end === chunk.length ? chunk : chunk.subarray(start, end)
    if (payload.length >= nativeUnmaskBytesMin) {
      // An earlier chunk may have ended in the middle of the mask.
      for (let at = 0; at < 4; at++) rotatedMask[at] = header[maskAt + ((masked + at) & 3)]
      websocketUnmask(payload, rotatedMask)
    } else {
      for (let at = 0; at < payload.length; at++) payload[at] ^= header[maskAt + ((masked + at) & 3)]
    }
    this.masked = (masked + end - start) & 3
    this.left -= end - start
    if (this.opcode < opcodes.close) {
      this.handler.onBytes(payload)
    } else {
      this.controlLength += payload.copy(this.control, this.controlLength)
    }
    if (this.left === 0) this.finish()
    return end
  }

  /** The frame is complete. */
  private finish(): void {
    if (this.opcode >= opcodes.close) this.handler.onControl(this.opcode, this.control)
    else if (this.isLast) this.messageBytes = -1
  }

  private fault(fault: FrameFault): void {
    this.broken = true
    this.handler.onFault(fault)
  }
}
