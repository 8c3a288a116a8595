/**
 * Decodes the lz4 frames that Kafka's clients write into memory that the caller can reuse. The library allocates a new buffer for each frame,
 * which costs more than the decoding does. It still gets every frame that is not decoded here, and decides whether that is valid.
 */

/** Flags, largest block and their checksum, of frames with independent blocks and no other checksum. */
const plainDescriptors = [0x604082, 0x6050fb, 0x606051, 0x607073]
const firstBlockAt = 7
/** The library is faster for frames of many tiny blocks. */
const blocksMax = 128
const matchBytesMin = 4
/** The format ends a block with at least this many literals. */
const lastLiteralsMin = 5
/** Shorter runs are copied word by word, which is faster than a call. */
const callBytesMin = 48
/** A copy by words may write this far beyond its end. */
export const overrunBytes = 16

export const isPlainFrame = (frame: Buffer): boolean => plainDescriptors.includes(frame.readUIntBE(4, 3))

const viewOf = ({ buffer, byteOffset, length }: Uint8Array): DataView => new DataView(buffer, byteOffset, length)

const repeatWords = (target: DataView, start: number, end: number, distance: number): void => {
  for (let to = start, from = start - distance; to < end; to += 16, from += 16) {
    target.setInt32(to, target.getInt32(from, true), true)
    target.setInt32(to + 4, target.getInt32(from + 4, true), true)
    target.setInt32(to + 8, target.getInt32(from + 8, true), true)
    target.setInt32(to + 12, target.getInt32(from + 12, true), true)
  }
}

/**
 * Decodes a block to the start of `output`, and returns its size, or -1. A block consists of sequences. Each has a token, literals and, except
 * for the last, a match that repeats earlier output. Beyond the block a byte is undefined, which fails every comparison.
 */
const decodeBlock = (block: Uint8Array, output: Uint8Array, sizeMax: number): number => {
  const source = viewOf(block)
  const target = viewOf(output)
  for (let at = 0, size = 0; ; ) {
    const token = block[at++]
    let literals = token >> 4
    for (let more = literals === 15 ? 255 : 0; more === 255; literals += more) more = block[at++]
    if (!(size + literals <= sizeMax)) return -1
    if (at + literals + 3 + lastLiteralsMin > block.length) {
      if (at + literals !== block.length) return -1
      output.set(block.subarray(at), size)
      return size + literals
    }
    if (literals >= callBytesMin) output.set(block.subarray(at, at + literals), size)
    else for (let done = 0; done < literals; done += 4) target.setInt32(size + done, source.getInt32(at + done, true), true)
    size += literals
    const distance = source.getUint16(at + literals, true)
    at += literals + 2

    let length = (token & 15) + matchBytesMin
    for (let more = (token & 15) === 15 ? 255 : 0; more === 255; length += more) more = block[at++]
    const end = size + length
    if (!(end <= sizeMax) || distance === 0 || distance > size) return -1
    if (length >= callBytesMin && distance >= length) output.copyWithin(size, size - distance, end - distance)
    else if (distance >= 4) repeatWords(target, size, end, distance)
    else for (; size < end; size++) output[size] = output[size - distance]
    size = end
  }
}

/** Returns the decoded size, or -1. The frame must be plain and its lengths checked. `output` includes `overrunBytes`. */
export const decodePlainFrame = (frame: Buffer, output: Uint8Array): number => {
  const blockBytesMax = 2 ** (8 + 2 * (frame[5] >> 4))
  let size = 0
  let blockCount = 0
  for (let at = firstBlockAt, header = frame.readInt32LE(at); header !== 0; header = frame.readInt32LE(at)) {
    const block = frame.subarray(at + 4, (at += 4 + (header & 0x7fffffff)))
    const sizeMax = Math.min(blockBytesMax, output.length - overrunBytes - size)
    if (++blockCount > blocksMax || block.length === 0 || block.length > sizeMax) return -1
    // The highest bit marks a block that is not compressed.
    if (header < 0) output.set(block, size)
    const blockSize = header < 0 ? block.length : decodeBlock(block, output.subarray(size), sizeMax)
    if (blockSize <= 0) return -1
    size += blockSize
  }
  return size
}
