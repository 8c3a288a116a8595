/**
 * Copies a chunk out of a buffer that many connections share, so that its receiver may keep and change it.
 */
import { Buffer } from "node:buffer"
import { copyBytes } from "@effectmq/bytes/CopyBytes"

/** An allocation costs more than handling a short packet, so short chunks share one. It is small, because a waiting message keeps it alive. */
const blockBytes = 512
const shortBytesMax = blockBytes / 2
let block = Buffer.allocUnsafeSlow(blockBytes)
let blockMemory = block.buffer
let blockEnd = 0

export const copyChunk = (source: Buffer, from: number, length: number): Buffer => {
  if (length > shortBytesMax) {
    const chunk = Buffer.allocUnsafeSlow(length)
    copyBytes(chunk, 0, source, from, from + length)
    return chunk
  }
  if (blockEnd + length > blockBytes) {
    block = Buffer.allocUnsafeSlow(blockBytes)
    blockMemory = block.buffer
    blockEnd = 0
  }
  const start = blockEnd
  blockEnd = copyBytes(block, start, source, from, from + length)
  return Buffer.from(blockMemory, start, length)
}
