/**
 * Finds frames in chunks: u32 length (big endian), then so many bytes. A frame of length 0 is a sign of life.
 *
 * Invariant: what is held is less than one frame of `bytesMax`, in one buffer of at most `growth` times what has come of it, however small
 * the chunks are. Frames are slices of what came in: they are not copied where a chunk holds them whole.
 */
import { Buffer } from "node:buffer"

export const frameHeaderBytes = 4

export class FrameTooLarge extends Error {
  constructor(
    readonly bytes: number,
    bytesMax: number
  ) {
    super(`a frame of ${bytes} bytes is larger than ${bytesMax}`)
  }
}

const nothing = Buffer.alloc(0)

export class FrameReader {
  /** The beginning of a frame is in the first `heldBytes` of it; what is behind them is free. */
  private held: Buffer = nothing
  private heldBytes = 0
  /** The size of the held frame; the size of a header until that is whole. */
  private wanted = frameHeaderBytes

  /** A large `growth` saves copies, but lets the sender reserve more memory with fewer bytes. */
  constructor(
    public bytesMax: number,
    private readonly growth = 2
  ) {}

  /** Calls back for every frame that is whole; stops for good when the callback answers false. @throws FrameTooLarge */
  read(chunk: Buffer, onFrame: (frame: Buffer) => boolean): void {
    let at = 0
    while (this.heldBytes > 0) {
      at = this.append(chunk, at)
      if (this.heldBytes < this.wanted) return
      this.wanted = this.sizeAt(this.held, 0)
      if (this.heldBytes < this.wanted) continue
      const frame = this.held.subarray(frameHeaderBytes, this.wanted)
      this.hold(nothing)
      if (!onFrame(frame)) return
    }
    while (chunk.length - at >= frameHeaderBytes) {
      const end = at + this.sizeAt(chunk, at)
      if (end > chunk.length) break
      if (!onFrame(chunk.subarray(at + frameHeaderBytes, end))) return
      at = end
    }
    if (at < chunk.length) this.hold(chunk.subarray(at))
  }

  /** The size of the frame that begins there, with its header. */
  private sizeAt(bytes: Buffer, at: number): number {
    const length = bytes.readUInt32BE(at)
    if (length > this.bytesMax) throw new FrameTooLarge(length, this.bytesMax)
    return frameHeaderBytes + length
  }

  private hold(beginning: Buffer): void {
    this.held = beginning
    this.heldBytes = beginning.length
    this.wanted = beginning.length < frameHeaderBytes ? frameHeaderBytes : this.sizeAt(beginning, 0)
  }

  /** Takes only the bytes that are wanted, so that the next frame does not make the buffer grow again. Returns where they end in the chunk. */
  private append(chunk: Buffer, at: number): number {
    const bytes = Math.min(this.wanted, this.heldBytes + chunk.length - at)
    if (bytes > this.held.length) {
      const grown = Buffer.allocUnsafeSlow(Math.min(this.wanted, bytes * this.growth))
      this.held.copy(grown, 0, 0, this.heldBytes)
      this.held = grown
    }
    const end = at + bytes - this.heldBytes
    chunk.copy(this.held, this.heldBytes, at, end)
    this.heldBytes = bytes
    return end
  }
}
