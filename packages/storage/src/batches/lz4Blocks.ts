/**
 * Decodes the lz4 frames that Kafka's clients write, in memory that is used again. The library allocates a new buffer for each frame,
 * which costs more than the decoding does. It still gets every frame that is not decoded here, and decides whether that is valid.
 */

/** lz4Block.wat, compiled. */
export const decoderBase64 = [
  "AGFzbQEAAAABCQFgBH9/f38BfwMCAQAFAwEAAQcYAgZtZW1vcnkCAAtkZWNvZGVCbG9jawAACoQDAYEDAQd/IAIhBAJAA0AgACABTw0BIAAtAAAhByAAQQFq",
  "IQAgB0EEdiEIIAhBD0YEQANAIAAgAU8NAyAALQAAIQkgAEEBaiEAIAggCWohCCAJQf8BRg0ACwsgACEFIAAgCGohACAEIAhqIQYgACABSyAGIANLcg0BA0Ag",
  "BCAFKQMANwMAIAQgBSkDCDcDCCAFQRBqIQUgBEEQaiIEIAZJDQALIAYhBCAAIAFGBEAgBA8LIABBCGogAUsNASAALwEAIQogAEECaiEAIApFDQEgCiAEIAJr",
  "Sw0BIAdBD3FBBGohCCAIQRNGBEADQCAAIAFPDQMgAC0AACEJIABBAWohACAIIAlqIQggCUH/AUYNAAsLIAQgCmshBSAEIAhqIQYgBiADSw0BIApBCE8EQANA",
  "IAQgBSkDADcDACAEIAUpAwg3AwggBUEQaiEFIARBEGoiBCAGSQ0ACwUDQCAEIAUtAAA6AAAgBUEBaiEFIARBAWoiBCAGSQ0ACwsgBiEEDAALC0F/Cw=="
].join("")

interface Decoder {
  readonly memory: { readonly buffer: ArrayBuffer; grow(pages: number): number }
  decodeBlock(at: number, end: number, start: number, limit: number): number
}

/** The part of the global that is used here. Node's types do not declare it. */
declare const WebAssembly: {
  readonly Module: new (bytes: Uint8Array) => object
  readonly Instance: new (module: object) => { readonly exports: Decoder }
}

/** Flags, largest block and their checksum, of frames with independent blocks and no other checksum. */
const plainDescriptors = [0x604082, 0x6050fb, 0x606051, 0x607073]
const firstBlockAt = 7
/** For a frame, and for its output. It bounds the decoder's memory, and keeps its sums of lengths below 2^31. */
const bytesMax = 4 * 1024 * 1024
/** The library is faster for frames of many tiny blocks. */
const blocksMax = 128
const overrunBytes = 16
const pageBytes = 64 * 1024

let loaded: Decoder | "unavailable" | undefined

/** Returns undefined where WebAssembly is turned off or gets no memory. */
const decoderWith = (sizeBytes: number): Decoder | undefined => {
  if (loaded === "unavailable") return undefined
  try {
    loaded ??= new WebAssembly.Instance(new WebAssembly.Module(Buffer.from(decoderBase64, "base64"))).exports
    const missingBytes = sizeBytes - loaded.memory.buffer.byteLength
    if (missingBytes > 0) loaded.memory.grow(Math.ceil(missingBytes / pageBytes))
    return loaded
  } catch {
    loaded = "unavailable"
    return undefined
  }
}

/** The lengths of the frame's blocks must have been checked, and `bound` is the most that they can decode to. The result is valid until the next call. */
export const decodePlainFrame = (frame: Buffer, bound: number): Uint8Array | undefined => {
  if (Math.max(frame.length, bound) > bytesMax || !plainDescriptors.includes(frame.readUIntBE(4, 3))) return undefined
  const start = frame.length + overrunBytes
  const decoder = decoderWith(start + bound + overrunBytes)
  if (decoder === undefined) return undefined
  const memory = new Uint8Array(decoder.memory.buffer)
  memory.set(frame)
  const blockBytesMax = 2 ** (8 + 2 * (frame[5] >> 4))
  let end = start
  for (let at = firstBlockAt, count = 1, header = frame.readInt32LE(at); header !== 0; header = frame.readInt32LE(at), count++) {
    const length = header & 0x7fffffff
    const limit = Math.min(end + blockBytesMax, start + bound)
    at += 4 + length
    if (count > blocksMax || end + length > limit) return undefined
    // The highest bit marks a block that is not compressed.
    if (header < 0) memory.copyWithin(end, at - length, at)
    const blockEnd = header < 0 ? end + length : decoder.decodeBlock(at - length, at, end, limit)
    if (blockEnd <= end) return undefined
    end = blockEnd
  }
  return memory.subarray(start, end)
}
