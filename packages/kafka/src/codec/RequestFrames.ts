/**
 * Finds requests in chunks: int32 length, then so many bytes.
 *
 * A request that one chunk holds whole is a range of it. A longer one is copied into a buffer that is the request's
 * alone for as long as its records are looked at (`FrameMemory`), so that they can be kept as they are. That buffer grows with
 * what has arrived: an announced length takes no memory.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { leaveFrame, takeFrame } from "@effectmq/storage/batches/FrameMemory"

const lengthBytes = 4
/** A buffer is at most so many times what has arrived. One full chunk is enough for the usual request of 1 MiB, which is copied once. */
const growth = 32
/** Without spare memory, the requests of a crowd would evict each other, and each would leave a large buffer as garbage. */
const growthWhileShort = 2

/** Memory for requests that are not whole yet. */
export interface RequestMemory {
  /** False where there is none left. */
  take(bytes: number): boolean
  give(bytes: number): void
  /** Whether so much may be taken for input that has not arrived yet. */
  canSpare(bytes: number): boolean
}

export class RequestFrames {
  private readonly lengthField = Buffer.alloc(lengthBytes)
  private lengthFilled = 0
  /** Of the request that is not whole yet; 0 between requests. */
  private length = 0
  private frame: Buffer | undefined = undefined
  private filled = 0

  constructor(
    private readonly memory: RequestMemory,
    /** Whether a request of that length may come. */
    private readonly allows: (length: number) => boolean
  ) {}

  /** Bytes held for the request that is not whole yet. */
  get unfinishedBytes(): number {
    return this.frame?.length ?? 0
  }

  /** @throws BytesError for a length that cannot be, or that there is no memory for */
  read(chunk: Buffer, onFrame: (frame: Buffer) => void): void {
    let at = 0
    while (at < chunk.length) {
      if (this.length > 0) {
        const count = Math.min(this.length - this.filled, chunk.length - at)
        const frame = this.frameFor(this.filled + count)
        chunk.copy(frame, this.filled, at, at + count)
        this.filled += count
        at += count
        if (this.filled === this.length) onFrame(this.whole(frame))
        continue
      }
      let length: number
      if (this.lengthFilled === 0 && chunk.length - at >= lengthBytes) {
        length = chunk.readInt32BE(at)
        at += lengthBytes
      } else {
        this.lengthField[this.lengthFilled++] = chunk[at++] as number
        if (this.lengthFilled < lengthBytes) continue
        this.lengthFilled = 0
        length = this.lengthField.readInt32BE(0)
      }
      if (length <= 0 || !this.allows(length)) throw new BytesError(`a request of ${length} bytes`)
      if (chunk.length - at >= length) {
        at += length
        onFrame(chunk.subarray(at - length, at))
      } else {
        this.length = length
        this.filled = 0
      }
    }
  }

  /** Copies the first `length` bytes only if they fit into the buffer of the unfinished request, and do not finish it. */
  absorb(bytes: Buffer, length: number): boolean {
    if (this.frame === undefined || this.filled + length >= this.frame.length) return false
    this.filled += bytes.copy(this.frame, this.filled, 0, length)
    return true
  }

  private frameFor(arrivedBytes: number): Buffer {
    const { frame } = this
    if (frame !== undefined && frame.length >= arrivedBytes) return frame
    const usualSize = Math.min(this.length, arrivedBytes * growth)
    const size = this.memory.canSpare(usualSize) ? usualSize : Math.min(usualSize, arrivedBytes * growthWhileShort)
    if (!this.memory.take(size - this.unfinishedBytes))
      throw new BytesError("too many requests in flight: see kafka.unfinishedRequests.bytesMax")
    this.frame = takeFrame(size)
    if (frame !== undefined) {
      frame.copy(this.frame, 0, 0, this.filled)
      leaveFrame(frame)
    }
    return this.frame
  }

  private whole(frame: Buffer): Buffer {
    this.length = 0
    this.frame = undefined
    this.memory.give(frame.length)
    return frame
  }

  /** The connection is gone. */
  clear(): void {
    if (this.frame !== undefined) leaveFrame(this.whole(this.frame))
  }
}
