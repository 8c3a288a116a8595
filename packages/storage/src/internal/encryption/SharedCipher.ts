/**
 * AES-256-GCM for small plaintexts, which share one cipher instead of setting up their own. One call of that cipher produces the key streams for
 * a run of nonces, and each plaintext uses one of them. The result is byte for byte that of Node's GCM, which also decrypts it.
 *
 * Invariant: the counters of a run are reserved before it is computed, and each of its key streams is used once.
 */
import { type Cipher, createCipheriv, type KeyObject } from "node:crypto"
import { blockBytes, Ghash } from "./Ghash.js"

/** Beyond this size, hashing in JavaScript costs more than the set-up of Node's cipher. */
export const sharedBytesMax = 640
export const sharedContextBytesMax = 384
const streamsPerRun = 32
/** The first block of a key stream masks the tag. */
const streamBytes = blockBytes + sharedBytesMax
const hashedBytesMax = sharedContextBytesMax + sharedBytesMax + blockBytes

const padded = (length: number): number => (length + blockBytes - 1) & -blockBytes

/** Memory that all keys share. It holds no plaintext and no key stream between calls. */
class Workspace {
  /** A counter block is 8 zero bytes, the counter of the envelope, and the number of the block from 1 on. */
  readonly counterBlocks = new DataView(new ArrayBuffer(streamsPerRun * streamBytes))
  /** The input of GHASH: associated data, ciphertext and their lengths. */
  readonly hashed = new Uint8Array(hashedBytesMax)
  readonly hashedWords = new Int32Array(this.hashed.buffer)
  readonly hashedView = new DataView(this.hashed.buffer)

  constructor() {
    for (let at = 0; at < this.counterBlocks.byteLength; at += blockBytes) {
      this.counterBlocks.setUint32(at + 12, (at % streamBytes) / blockBytes + 1)
    }
  }
}

let workspace: Workspace | undefined

export class SharedCipher {
  private readonly workspace = (workspace ??= new Workspace())
  private readonly blocks: Cipher
  private readonly ghash: Ghash
  private streams: Int32Array = new Int32Array(0)
  private firstCounter = 0
  private usedCount = streamsPerRun

  constructor(
    key: KeyObject,
    /** Reserves this many consecutive counters of the key, and returns the first. */
    private readonly reserve: (count: number) => number
  ) {
    this.blocks = createCipheriv("aes-256-ecb", key, null).setAutoPadding(false)
    this.ghash = new Ghash(this.blocks.update(Buffer.alloc(blockBytes)), hashedBytesMax / blockBytes)
  }

  static accepts(context: Uint8Array, plain: Uint8Array): boolean {
    return plain.length <= sharedBytesMax && context.length <= sharedContextBytesMax
  }

  /** Writes the ciphertext and the tag to `target` from `at` on, and returns the counter of their nonce. */
  encrypt(context: Uint8Array, plain: Uint8Array, target: Uint8Array, at: number): number {
    if (this.usedCount === streamsPerRun) this.computeRun()
    const { streams } = this
    const { hashed, hashedView, hashedWords } = this.workspace
    const index = this.usedCount++
    const maskAt = (index * streamBytes) >> 2
    const start = padded(context.length)
    const end = start + plain.length
    const lengthsAt = padded(end)

    hashed.set(context)
    hashed.set(plain, start)
    for (let word = start >> 2, from = maskAt + 4; word < lengthsAt >> 2; word++, from++) hashedWords[word] ^= streams[from]
    target.set(hashed.subarray(start, end), at)

    for (let byte = context.length; byte < start; byte++) hashed[byte] = 0
    for (let byte = end; byte < lengthsAt + blockBytes; byte++) hashed[byte] = 0
    hashedView.setUint32(lengthsAt + 4, context.length * 8)
    hashedView.setUint32(lengthsAt + 12, plain.length * 8)
    this.ghash.digest(hashed, lengthsAt + blockBytes, hashedView)
    for (let word = 0; word < 4; word++) hashedWords[word] ^= streams[maskAt + word]
    for (let byte = 0; byte < blockBytes; byte++) target[at + plain.length + byte] = hashed[byte]
    return this.firstCounter + index
  }

  private computeRun(): void {
    const { counterBlocks } = this.workspace
    const first = this.reserve(streamsPerRun)
    for (let index = 0, at = 0; index < streamsPerRun; index++) {
      for (const end = at + streamBytes; at < end; at += blockBytes) counterBlocks.setUint32(at + 8, first + index)
    }
    const { buffer, byteOffset, length } = this.blocks.update(counterBlocks)
    this.streams = new Int32Array(buffer, byteOffset, length >> 2)
    this.firstCounter = first
    this.usedCount = 0
  }
}
