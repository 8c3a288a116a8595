/**
 * Writes the body of one message of the Kafka protocol; the counterpart of `WireReader`.
 */
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { unsignedVarintSizeBytes, writeUnsignedVarint } from "@effectmq/bytes/Varint"
import { takeLent } from "@effectmq/storage/batches/FrameMemory"

/** From this size on batches are not copied into an answer. */
const sharedBytesMin = 16 * 1024
/** To copy a smaller batch costs less than to find out whether it follows the previous one in memory. */
const joinedBytesMin = 512

/** Bytes that stand in the message at a position of what is written, and are not copied there. */
export interface SharedBytes {
  readonly at: number
  readonly bytes: Uint8Array
  /** The writer has copied them into lent memory, which may be given back once they are sent. */
  readonly isLent?: true
}

/** Stands for an array whose elements were written beforehand, in the version of the message. */
export class EncodedArray {
  constructor(
    readonly count: number,
    readonly pieces: ReadonlyArray<Uint8Array>
  ) {}
}

/** Also in flexible versions. */
export const stringBytesMax = 0x7fff

/** The same bytes in as few views as possible. */
const joinAdjacent = (pieces: ReadonlyArray<Uint8Array>): ReadonlyArray<Uint8Array> => {
  const joined: Array<Uint8Array> = []
  for (let first = 0, next = 1; first < pieces.length; first = next++) {
    const { buffer, byteOffset, length } = pieces[first]
    let end = byteOffset + length
    while (next < pieces.length && pieces[next].byteOffset === end && pieces[next].buffer === buffer) end += pieces[next++].length
    joined.push(next === first + 1 ? pieces[first] : Buffer.from(buffer, byteOffset, end - byteOffset))
  }
  return joined
}

/** `Buffer.concat` takes several times as long for each small piece, and a new buffer for each answer causes full garbage collections. */
const copyTogether = (pieces: ReadonlyArray<Uint8Array>, length: number): Buffer => {
  const whole = takeLent(length) ?? Buffer.allocUnsafe(length)
  let at = 0
  for (const piece of pieces) {
    whole.set(piece, at)
    at += piece.length
  }
  return whole
}

export class WireWriter extends ByteWriter {
  version = 0
  flexible = false
  /** In the order of the message. */
  shared: Array<SharedBytes> = []
  sharedBytes = 0

  begin(version: number, flexible: boolean): this {
    this.version = version
    this.flexible = flexible
    return this
  }

  /** Length of a string; -1 is null. */
  stringLength(length: number): void {
    if (this.flexible) this.unsignedVarint(length + 1)
    else this.uint16(length)
  }

  /** Length of bytes or records, or count of an array; -1 is null. */
  length32(length: number): void {
    if (this.flexible) this.unsignedVarint(length + 1)
    else this.uint32(length)
  }

  /** Record batches, one after the other, with their length before them. */
  batches(batches: ReadonlyArray<Uint8Array>): void {
    let length = 0
    for (const batch of batches) length += batch.length
    this.length32(length)
    if (length <= batches.length * joinedBytesMin) this.smallPieces(batches, length)
    else this.pieces(batches)
  }

  /** Large ones are not copied. Neither are small ones that lie one behind the other in memory, as the batches of one read do. */
  pieces(pieces: ReadonlyArray<Uint8Array>): void {
    const joined = pieces.length > 1 ? joinAdjacent(pieces) : pieces
    let [firstSmall, smallBytes] = [0, 0]
    for (const [at, bytes] of joined.entries()) {
      if (bytes.length < sharedBytesMin) {
        smallBytes += bytes.length
        continue
      }
      this.smallPieces(joined.slice(firstSmall, at), smallBytes)
      this.share({ at: this.position, bytes })
      firstSmall = at + 1
      smallBytes = 0
    }
    this.smallPieces(joined.slice(firstSmall), smallBytes)
  }

  /** Many are copied once, into a buffer of their own. This writer's buffer would be copied each time it grows, and again when it is sent. */
  private smallPieces(pieces: ReadonlyArray<Uint8Array>, length: number): void {
    if (length >= sharedBytesMin) this.share({ at: this.position, bytes: copyTogether(pieces, length), isLent: true })
    else for (const bytes of pieces) this.bytes(bytes)
  }

  private share(shared: SharedBytes): void {
    this.shared.push(shared)
    this.sharedBytes += shared.bytes.length
  }

  /** Returns all that is written, in its order, and empties the writer. */
  takePieces(keepBytesMax?: number): ReadonlyArray<Uint8Array> {
    const written = this.copy()
    const pieces: Array<Uint8Array> = []
    let from = 0
    for (const { at, bytes } of this.shared) {
      pieces.push(written.subarray(from, at), bytes)
      from = at
    }
    pieces.push(written.subarray(from))
    this.reset(keepBytesMax)
    return pieces
  }

  override reset(keepBytesMax?: number): void {
    super.reset(keepBytesMax)
    if (this.sharedBytes === 0) return
    this.shared = []
    this.sharedBytes = 0
  }

  text(value: string | null): void {
    if (value === null) {
      this.stringLength(-1)
      return
    }
    const sizeBytes = Buffer.byteLength(value)
    this.stringLength(Math.min(sizeBytes, stringBytesMax))
    // An error message that quotes a request may be longer than any string can be.
    if (sizeBytes > stringBytesMax) this.bytes(Buffer.from(value), 0, stringBytesMax)
    else this.utf8(value)
  }

  /** Puts the size of what was written since `start` before it. */
  sizeBefore(start: number): void {
    const size = this.position - start
    const sizeBytes = unsignedVarintSizeBytes(size)
    this.ensure(sizeBytes)
    this.buffer.copyWithin(start + sizeBytes, start, this.position)
    writeUnsignedVarint(this.buffer, start, size)
    this.position += sizeBytes
  }
}
