/**
 * The chunks of one connection that wait for their receiver. Short chunks are joined, because their objects would outweigh their bytes.
 */
import { Buffer } from "node:buffer"

const joinedBytesMax = 4096

export class ChunkQueue {
  bytes = 0
  private readonly chunks: Array<Buffer> = []

  push(chunk: Buffer): void {
    const { chunks } = this
    const last = chunks.at(-1)
    this.bytes += chunk.length
    if (last === undefined || last.length + chunk.length > joinedBytesMax) chunks.push(chunk)
    else chunks[chunks.length - 1] = Buffer.concat([last, chunk])
  }

  shift(): Buffer | undefined {
    const chunk = this.chunks.shift()
    this.bytes -= chunk?.length ?? 0
    return chunk
  }

  joined(): Buffer {
    return this.chunks.length === 1 ? this.chunks[0] : Buffer.concat(this.chunks)
  }
}
