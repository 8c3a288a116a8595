/**
 * Kafka's four compression codecs. gzip and zstd come from Node. The libraries for the others are loaded when they are first used.
 *
 * Invariant: no more than `bytesMax` is unpacked. gzip and zstd are stopped at the bound, snappy names its size, and the blocks of lz4 each
 * have a largest one.
 */
import { createRequire } from "node:module"
import { promisify } from "node:util"
import * as zlib from "node:zlib"
import { inThreadPool } from "@effectmq/runtime/scheduler/ThreadPool"
import { BytesError } from "@effectmq/bytes/BytesError"
import type { Compression } from "@effectmq/schemas/record/RecordBatch"
import { frameBytesMin, takeFrame } from "./FrameMemory.js"
import { decodePlainFrame } from "./lz4Blocks.js"

export interface Codec {
  /** undefined where the result could exceed `bytesMax`. */
  unpack(bytes: Buffer, bytesMax: number): Buffer | undefined
  /** The same on the thread pool. */
  unpackAsync(bytes: Buffer, bytesMax: number): Promise<Buffer | undefined>
  /** Unpacks into pooled memory, which the caller returns with `leaveFrame`. undefined if only `unpack` can tell the result. */
  unpackPooled?(bytes: Buffer, bytesMax: number): Buffer | undefined
  /** Only gzip and zstd have levels. */
  pack(bytes: Buffer, level?: number): Promise<Buffer>
  /** The same on the calling thread. */
  packNow(bytes: Buffer, level?: number): Buffer
}

type Convert = (bytes: Buffer) => Buffer
type ConvertAsync = (bytes: Buffer) => Promise<Buffer>

const load = createRequire(import.meta.url)

const gunzipOptions = (bytes: Buffer, bytesMax: number): zlib.ZlibOptions => ({
  maxOutputLength: bytesMax,
  // The trailer names the size. It may lie, but deflate gains a factor of 1,032 at most.
  chunkSize: Math.min(Math.max(bytes.readUInt32LE(bytes.length - 4), 1024), bytes.length * 1032, bytesMax) + 64
})

const unlessTooLarge = (error: unknown): undefined => {
  if ((error as NodeJS.ErrnoException).code !== "ERR_BUFFER_TOO_LARGE") throw error
  return undefined
}

const gzip: Codec = {
  unpack: (bytes, bytesMax) => {
    try {
      return zlib.gunzipSync(bytes, gunzipOptions(bytes, bytesMax))
    } catch (error) {
      return unlessTooLarge(error)
    }
  },
  unpackAsync: (bytes, bytesMax) => promisify(zlib.gunzip)(bytes, gunzipOptions(bytes, bytesMax)).catch(unlessTooLarge),
  pack: (bytes, level = -1) => promisify(zlib.gzip)(bytes, { level }),
  packNow: (bytes, level = -1) => zlib.gzipSync(bytes, { level })
}

const snappyLibrary = () =>
  load("snappy") as { uncompressSync: Convert; uncompress: ConvertAsync; compress: ConvertAsync; compressSync: Convert }

/** A magic of 8 bytes, then version and oldest compatible version. */
const xerialHeader = Buffer.from("82534e41505059000000000100000001", "hex")
const xerialBlockBytes = 32 * 1024
/** Every block is a native call: it counts as this much at least. */
const snappyBlockBytesMin = 1024

/** The length that a block of snappy begins with, 7 bits a byte. */
const snappySize = (bytes: Buffer): number => {
  let size = 0
  for (let index = 0; index < 5; index++) {
    const byte = bytes.readUInt8(index)
    size += (byte & 0x7f) * 2 ** (7 * index)
    if (byte < 0x80) return size
  }
  throw new BytesError("a block of snappy begins with its size")
}

/** One block; or, as Java clients write it, a header and blocks with their lengths before them. */
const snappyBlocks = (bytes: Buffer, bytesMax: number): ReadonlyArray<Buffer> | undefined => {
  if (bytes.length < 8 || bytes.compare(xerialHeader, 0, 8, 0, 8) !== 0) return snappySize(bytes) > bytesMax ? undefined : [bytes]
  const blocks: Array<Buffer> = []
  let sizeBytes = 0
  for (let at = xerialHeader.length; at < bytes.length;) {
    const end = at + 4 + bytes.readUInt32BE(at)
    if (end > bytes.length) throw new BytesError("a block of snappy is cut off")
    const block = bytes.subarray(at + 4, end)
    sizeBytes += Math.max(snappySize(block), snappyBlockBytesMin)
    if (sizeBytes > bytesMax) return undefined
    blocks.push(block)
    at = end
  }
  return blocks
}

const joined = (parts: ReadonlyArray<Buffer>): Buffer => (parts.length === 1 ? parts[0] : Buffer.concat(parts))

const xerialPieces = (bytes: Buffer): ReadonlyArray<Buffer> =>
  Array.from({ length: Math.ceil(bytes.length / xerialBlockBytes) }, (_, at) =>
    bytes.subarray(at * xerialBlockBytes, (at + 1) * xerialBlockBytes)
  )

const xerialFrame = (blocks: ReadonlyArray<Buffer>): Buffer => {
  const parts: Array<Buffer> = [xerialHeader]
  for (const block of blocks) {
    const length = Buffer.allocUnsafe(4)
    length.writeUInt32BE(block.length)
    parts.push(length, block)
  }
  return Buffer.concat(parts)
}

const snappy: Codec = {
  unpack: (bytes, bytesMax) => {
    const { uncompressSync } = snappyLibrary()
    const blocks = snappyBlocks(bytes, bytesMax)
    return blocks && joined(blocks.map((block) => uncompressSync(block)))
  },
  unpackAsync: async (bytes, bytesMax) => {
    const blocks = snappyBlocks(bytes, bytesMax)
    if (blocks === undefined) return undefined
    const parts: Array<Buffer> = []
    for (const block of blocks) parts.push(await snappyLibrary().uncompress(block))
    return joined(parts)
  },
  pack: async (bytes) => {
    const blocks: Array<Buffer> = []
    for (const piece of xerialPieces(bytes)) blocks.push(await snappyLibrary().compress(piece))
    return xerialFrame(blocks)
  },
  packNow: (bytes) => xerialFrame(xerialPieces(bytes).map((piece) => snappyLibrary().compressSync(piece)))
}

const lz4Library = () =>
  load("lz4-napi") as {
    decompressFrameSync: Convert
    decompressFrame: ConvertAsync
    compressFrame: ConvertAsync
    compressFrameSync: Convert
  }

const lz4Magic = 0x184d2204
const lz4RatioMax = 255

/** The frame format: magic, flags, largest block, [size], checksum of these; then blocks with their lengths, until a length of 0. */
const lz4Bound = (bytes: Buffer): number => {
  if (bytes.readUInt32LE(0) !== lz4Magic) throw new BytesError("a frame of lz4 begins with its magic")
  const flags = bytes.readUInt8(4)
  const blockBytesMax = 2 ** (8 + 2 * ((bytes.readUInt8(5) >> 4) & 7))
  let at = 7 + ((flags & 0x08) === 0 ? 0 : 8) + ((flags & 0x01) === 0 ? 0 : 4)
  let bound = 0
  for (let header = bytes.readUInt32LE(at); header !== 0; header = bytes.readUInt32LE(at)) {
    const length = header & 0x7fffffff
    bound += Math.min(blockBytesMax, (length + 1) * lz4RatioMax)
    at += 4 + length + ((flags & 0x10) === 0 ? 0 : 4)
  }
  if (at + ((flags & 0x04) === 0 ? 4 : 8) !== bytes.length) throw new BytesError("a frame of lz4 does not end with its batch")
  return bound
}

const lz4: Codec = {
  unpack: (bytes, bytesMax) => {
    const bound = lz4Bound(bytes)
    if (bound > bytesMax) return undefined
    const decoded = decodePlainFrame(bytes, bound)
    return decoded === undefined ? lz4Library().decompressFrameSync(bytes) : Buffer.from(decoded)
  },
  unpackPooled: (bytes, bytesMax) => {
    const bound = lz4Bound(bytes)
    const decoded = bound > bytesMax ? undefined : decodePlainFrame(bytes, bound)
    if (decoded === undefined) return undefined
    const memory = takeFrame(Math.max(decoded.length, frameBytesMin))
    memory.set(decoded)
    return memory.subarray(0, decoded.length)
  },
  unpackAsync: async (bytes, bytesMax) => (lz4Bound(bytes) > bytesMax ? undefined : lz4Library().decompressFrame(bytes)),
  pack: (bytes) => lz4Library().compressFrame(bytes),
  packNow: (bytes) => lz4Library().compressFrameSync(bytes)
}

const zstdMagic = 0xfd2fb528

/** The content size in the header of the first frame [RFC 8878 3.1.1.1]. Streaming encoders leave it out. */
const zstdContentSize = (bytes: Buffer): number | undefined => {
  if (bytes.readUInt32LE(0) !== zstdMagic) throw new BytesError("a frame of zstd begins with its magic")
  const descriptor = bytes.readUInt8(4)
  const isSingleSegment = (descriptor & 0x20) !== 0
  const at = 5 + (isSingleSegment ? 0 : 1) + [0, 1, 2, 4][descriptor & 3]
  switch (descriptor >> 6) {
    case 0:
      return isSingleSegment ? bytes.readUInt8(at) : undefined
    case 1:
      return bytes.readUInt16LE(at) + 256
    case 2:
      return bytes.readUInt32LE(at)
    default:
      return Number(bytes.readBigUInt64LE(at))
  }
}

/** undefined if the header already names more than `bytesMax`. */
const unzstdOptions = (bytes: Buffer, bytesMax: number): zlib.ZstdOptions | undefined => {
  const named = zstdContentSize(bytes)
  if (named !== undefined && named > bytesMax) return undefined
  return {
    maxOutputLength: bytesMax,
    // One chunk for the whole result saves a copy. The header may lie, or name only the first of many frames.
    chunkSize: Math.min(Math.max(named ?? bytes.length * 4, bytes.length, 1024), bytes.length * 1024, bytesMax) + 64,
    // By default, Node ignores bytes after the last frame. Consumers would fail on them.
    rejectGarbageAfterEnd: true
  }
}

const zstdOptions = (bytes: Buffer, level: number): zlib.ZstdOptions => ({
  // Node takes -1 for a parameter that is not set, and would use level 3.
  params: { [zlib.constants.ZSTD_c_compressionLevel]: level === -1 ? -2 : level },
  // Each further chunk is another trip to the thread pool.
  chunkSize: Math.max(bytes.length >> 1, 1024)
})

const zstd: Codec = {
  unpack: (bytes, bytesMax) => {
    const options = unzstdOptions(bytes, bytesMax)
    try {
      return options && zlib.zstdDecompressSync(bytes, options)
    } catch (error) {
      return unlessTooLarge(error)
    }
  },
  unpackAsync: async (bytes, bytesMax) => {
    const options = unzstdOptions(bytes, bytesMax)
    return options && promisify(zlib.zstdDecompress)(bytes, options).catch(unlessTooLarge)
  },
  pack: (bytes, level = 3) => promisify(zlib.zstdCompress)(bytes, zstdOptions(bytes, level)),
  packNow: (bytes, level = 3) => zlib.zstdCompressSync(bytes, zstdOptions(bytes, level))
}

const limited = (codec: Codec): Codec => ({
  ...codec,
  unpackAsync: (bytes, bytesMax) => inThreadPool("compression", () => codec.unpackAsync(bytes, bytesMax)),
  pack: (bytes, level) => inThreadPool("compression", () => codec.pack(bytes, level))
})

const codecs: Partial<Record<Compression, Codec>> = {
  gzip: limited(gzip),
  snappy: limited(snappy),
  lz4: limited(lz4),
  zstd: limited(zstd)
}

export const codecOf = (compression: Compression): Codec => {
  const codec = codecs[compression]
  if (codec === undefined) throw new BytesError("a batch with a compression that is not known")
  return codec
}
