/**
 * Frames [AMQP 4.2.3]: type u8, channel u16, size u32, payload, 0xCE. `FrameSplitter` finds them in what the socket gives.
 *
 * Most frames lie whole in a received chunk and are handed on where they lie. One that is cut by the end of a chunk is gathered in a
 * buffer of its size.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import type { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { frameEnd } from "../../messages/AmqpMessage.js"

export const FrameType = { method: 1, header: 2, body: 3, heartbeat: 8 } as const

/** Type, channel, size. */
export const frameHeadBytes = 7
/** What a frame has beside its payload. */
export const frameExtraBytes = 8
/** Clients miscount: so many bytes more than agreed are let through, as RabbitMQ does. */
const forgivenBytes = 8

export const heartbeatFrame = Buffer.from([8, 0, 0, 0, 0, 0, 0, frameEnd])

export class BrokenFrame extends BytesError {}

export interface FrameSink {
  /**
   * A whole frame: its payload is `bytes[start, end)`. Answers where to go on in `bytes`: `end + 1`, or further on where it took the
   * frames behind it as well; -1: nothing more now, what follows is kept for `resume`. After `stop`, the position of the frame's own
   * head keeps this frame too.
   */
  frame(type: number, channel: number, bytes: Buffer, start: number, end: number): number
}

export class FrameSplitter {
  /** Of a whole frame, as agreed. */
  frameMax: number
  private held = false
  /** The beginning of a frame, in a buffer of its size once that is known. */
  private partial: Buffer | undefined = undefined
  private partialLength = 0
  /** What came while the sink wanted nothing. */
  private waiting: Array<Buffer> = []

  constructor(
    private readonly sink: FrameSink,
    frameMax: number
  ) {
    this.frameMax = frameMax
  }

  /** @throws BytesError */
  feed(chunk: Buffer): void {
    if (this.held) {
      this.waiting.push(chunk)
      return
    }
    let at = 0
    while (this.partial !== undefined && at < chunk.length) at = this.complete(chunk, at)
    if (this.held) {
      if (at < chunk.length) this.waiting.push(chunk.subarray(at))
      return
    }
    this.split(chunk, at)
  }

  /** Called by the sink: what follows the frames that it has just taken is kept for `resume`. */
  stop(): void {
    this.held = true
  }

  /** Gives what came while frames were held, which is then no longer here. */
  takeHeld(): ReadonlyArray<Buffer> {
    return this.waiting.splice(0)
  }

  /** The sink wants frames again. @throws BytesError */
  resume(): void {
    this.held = false
    while (!this.held && this.waiting.length > 0) {
      const chunks = this.waiting
      this.waiting = []
      for (const chunk of chunks) this.feed(chunk)
    }
  }

  private split(chunk: Buffer, from: number): void {
    const { sink } = this
    const { length } = chunk
    let at = from
    while (length - at >= frameHeadBytes) {
      const size = this.payloadSize(chunk, at)
      const start = at + frameHeadBytes
      const end = start + size
      if (end >= length) break
      if (chunk[end] !== frameEnd) throw new BrokenFrame("invalid frame end")
      const next = sink.frame(
        chunk[at] as number,
        ((chunk[at + 1] as number) << 8) | (chunk[at + 2] as number),
        chunk,
        start,
        end
      )
      at = next < 0 ? end + 1 : next
      if (next < 0 || this.held) {
        this.held = true
        if (at < length) this.waiting.push(chunk.subarray(at))
        return
      }
    }
    if (at === length) return
    const rest = length - at
    const size = rest < frameHeadBytes ? frameHeadBytes : this.payloadSize(chunk, at) + frameExtraBytes
    this.partial = Buffer.allocUnsafeSlow(size)
    this.partialLength = chunk.copy(this.partial, 0, at, length)
  }

  /** Gives the frame that is being gathered what the chunk has for it; answers where the chunk goes on. */
  private complete(chunk: Buffer, at: number): number {
    const partial = this.partial as Buffer
    const taken = chunk.copy(partial, this.partialLength, at, at + partial.length - this.partialLength)
    this.partialLength += taken
    const next = at + taken
    if (this.partialLength < partial.length) return next
    if (partial.length === frameHeadBytes) {
      this.partial = Buffer.allocUnsafeSlow(this.payloadSize(partial, 0) + frameExtraBytes)
      partial.copy(this.partial)
      return next
    }
    this.partial = undefined
    const end = partial.length - 1
    if (partial[end] !== frameEnd) throw new BrokenFrame("invalid frame end")
    const position = this.sink.frame(partial[0] as number, partial.readUInt16BE(1), partial, frameHeadBytes, end)
    if (position < 0) this.held = true
    else if (position === 0) this.waiting.push(partial)
    return next
  }

  private payloadSize(bytes: Buffer, at: number): number {
    const size =
      (bytes[at + 3] as number) * 0x1000000 +
      (((bytes[at + 4] as number) << 16) | ((bytes[at + 5] as number) << 8) | (bytes[at + 6] as number))
    if (size + frameExtraBytes > this.frameMax + forgivenBytes) {
      throw new BrokenFrame(`a frame with ${size} bytes of payload, where ${this.frameMax - frameExtraBytes} are allowed`)
    }
    return size
  }
}

/** Begins a frame in a writer; the answer goes to `endFrame`. */
export const beginFrame = (writer: ByteWriter, type: number, channel: number): number => {
  const at = writer.position
  writer.uint8(type)
  writer.uint16(channel)
  writer.uint32(0)
  return at
}

export const endFrame = (writer: ByteWriter, at: number): void => {
  writer.setUint32(at + 3, writer.position - at - frameHeadBytes)
  writer.uint8(frameEnd)
}
