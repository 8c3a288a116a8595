/**
 * Frames [AMQP-1.0 2.3]: size u32, offset of the body in words u8, type u8, channel u16, a performative, a payload. A protocol header
 * has the length of a frame's header, and is handed on like a frame.
 *
 * Most frames lie whole in a received chunk and are handed on where they lie. One that is cut is gathered in a buffer of its size.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import type { Value } from "./Value.js"
import { writeValue } from "./ValueWriter.js"

export const frameHeadBytes = 8
/** What every peer must take. */
export const frameMin = 512
export const FrameType = { amqp: 0, sasl: 1 } as const

export const amqpHeader = Buffer.from("AMQP\x00\x01\x00\x00", "latin1")
export const saslHeader = Buffer.from("AMQP\x03\x01\x00\x00", "latin1")
export const emptyFrame = Buffer.from([0, 0, 0, 8, 2, 0, 0, 0])

const headerMark = amqpHeader.readUInt32BE(0)

export const isProtocolHeader = (bytes: Buffer, at: number): boolean =>
  bytes[at] === 0x41 && bytes.readUInt32BE(at) === headerMark

/** Of the frame or protocol header at `at`; 0 while too few bytes are there to tell. */
export const frameSizeAt = (bytes: Buffer, at: number): number =>
  bytes.length - at < 4 ? 0 : isProtocolHeader(bytes, at) ? frameHeadBytes : bytes.readUInt32BE(at)

export class BrokenFrame extends BytesError {}

export interface FrameSink {
  /** A whole frame or protocol header: `bytes[start, end)`. */
  frame(bytes: Buffer, start: number, end: number): void
}

export class FrameSplitter {
  private isHeld = false
  private partial: Buffer | undefined = undefined
  private partialLength = 0
  /** What came while the sink wanted nothing. */
  private waiting: Array<Buffer> = []

  constructor(
    private readonly sink: FrameSink,
    public frameMax: number
  ) {}

  /** @throws BrokenFrame */
  feed(chunk: Buffer): void {
    const { length } = chunk
    let at = 0
    while (at < length && !this.isHeld) {
      if (this.partial !== undefined) {
        at = this.complete(this.partial, chunk, at)
        continue
      }
      const size = length - at < 4 ? 4 : this.sizeAt(chunk, at)
      if (at + size <= length) {
        this.sink.frame(chunk, at, at + size)
        at += size
      } else {
        this.partial = Buffer.allocUnsafeSlow(size)
        this.partialLength = 0
      }
    }
    if (at < length) this.waiting.push(chunk.subarray(at))
  }

  /** Called by the sink: what follows its frame is kept for `resume`. */
  stop(): void {
    this.isHeld = true
  }

  /** @throws BrokenFrame */
  resume(): void {
    this.isHeld = false
    for (const chunk of this.takeHeld()) this.feed(chunk)
  }

  takeHeld(): ReadonlyArray<Buffer> {
    return this.waiting.splice(0)
  }

  /** Returns where the chunk goes on. */
  private complete(partial: Buffer, chunk: Buffer, at: number): number {
    const taken = chunk.copy(partial, this.partialLength, at)
    this.partialLength += taken
    if (this.partialLength < partial.length) return at + taken
    this.partial = undefined
    if (partial.length > 4) this.sink.frame(partial, 0, partial.length)
    else {
      this.partial = Buffer.allocUnsafeSlow(this.sizeAt(partial, 0))
      partial.copy(this.partial)
    }
    return at + taken
  }

  private sizeAt(bytes: Buffer, at: number): number {
    const size = frameSizeAt(bytes, at)
    if (size >= frameHeadBytes && size <= this.frameMax) return size
    throw new BrokenFrame(`a frame of ${size} bytes, where ${frameHeadBytes} to ${this.frameMax} are allowed`)
  }
}

const writer = new ByteWriter({ sizeBytes: 1024 })

/** Lent until the next call. */
export const encodeFrame = (type: number, channel: number, performative: Value): Buffer => {
  writer.reset(65_536)
  writer.uint32(0)
  writer.uint32(0x02000000 | (type << 16) | channel)
  writeValue(writer, performative)
  writer.setUint32(0, writer.position)
  return writer.view()
}
