/**
 * Makes and opens envelopes with the node keys that are in memory.
 *
 * Invariant: a data key is random, and encrypts only in the process that made it, with a counter that never goes back. So no crash,
 * truncation, restore or failover can repeat a nonce.
 */
import { createCipheriv, createDecipheriv, createSecretKey, type KeyObject, randomBytes } from "node:crypto"
import { Cache } from "@effectmq/runtime/caches/Cache"
import { envelopeFormat, envelopeLayout, envelopeOverheadBytes, keyIdOf, tagBytes } from "./Envelope.js"
import { definiteError } from "../WriteOutcome.js"
import { keyBytes, unwrapKey, wrapKey } from "./keyWrap.js"

interface DataKey {
  readonly key: KeyObject
  /** The envelope up to its counter. */
  readonly prefix: Buffer
  counter: number
  usedBytes: number
}

const algorithm = "aes-256-gcm"
/** A data key is replaced after this. Each envelope counts its overhead too, which keeps the counter below 2^32. */
const keyUseBytesMax = 2 ** 36
const cachedKeysMax = 16_384

const damaged = (context: Uint8Array) =>
  definiteError({ reason: "corrupt", message: `encrypted data of ${Buffer.from(context)} fail their authentication` })

/** Node allocates the result of each `update`. In pieces that are freed at once, that stays in the processor's cache, at a third of the cost. */
const pieceBytes = 64 * 1024
/** Less is left to the garbage collector. */
const freedBytesMin = 8 * 1024

/** Frees the memory at once, unless the buffer shares it with others. */
const free = ({ buffer, length }: Buffer): void => {
  if (length >= freedBytesMin && length === buffer.byteLength && buffer instanceof ArrayBuffer) buffer.transfer(0)
}

/** `source` may be the same memory as `target` from `at` on. */
const updateInto = (target: Buffer, at: number, cipher: { update(bytes: Uint8Array): Buffer }, source: Uint8Array): Buffer => {
  for (let done = 0; done < source.length; done += pieceBytes) {
    const piece = cipher.update(source.length <= pieceBytes ? source : source.subarray(done, done + pieceBytes))
    target.set(piece, at + done)
    free(piece)
  }
  return target
}

export class DataKeys {
  private readonly nodeKeysById = new Map<string, Uint8Array>()
  private readonly activeByTenant = new Map<string, DataKey>()
  private readonly keysByPrefix = new Cache<string, KeyObject>({ bytesMax: 8 * 1024 * 1024 })
  private readonly nonce = Buffer.alloc(12)
  private activeId = ""

  add(id: string, nodeKey: Uint8Array): void {
    this.nodeKeysById.set(id, nodeKey)
  }

  nodeKey(id: string): Uint8Array | undefined {
    return this.nodeKeysById.get(id)
  }

  /** All that is encrypted from now on is under this node key. */
  activate(id: string): void {
    this.activeId = id
    this.activeByTenant.clear()
  }

  /** The envelope begins at `headroom` of the result. */
  encrypt(tenant: string, context: Uint8Array, plain: Uint8Array, headroom = 0, memory?: Buffer): Buffer {
    const data = this.activeOf(tenant)
    data.usedBytes += plain.length + envelopeOverheadBytes
    const result = memory ?? Buffer.allocUnsafe(headroom + plain.length + envelopeOverheadBytes)
    result.set(data.prefix, headroom)
    const counter = data.counter++
    result.writeUInt32BE(counter, headroom + envelopeLayout.counter)
    this.nonce.writeUInt32BE(counter, 8)
    const cipher = createCipheriv(algorithm, data.key, this.nonce).setAAD(context)
    updateInto(result, headroom + envelopeLayout.ciphertext, cipher, plain)
    cipher.final()
    result.set(cipher.getAuthTag(), result.length - tagBytes)
    return result
  }

  /** undefined if its node key is not in memory. Throws `corrupt`. */
  decrypt(context: Uint8Array, bytes: Uint8Array, mayOverwrite = false): Buffer | undefined {
    const envelope = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    const key = this.keyOf(context, envelope)
    if (key === undefined) return undefined
    this.nonce.writeUInt32BE(envelope.readUInt32BE(envelopeLayout.counter), 8)
    const tagAt = envelope.length - tagBytes
    const decipher = createDecipheriv(algorithm, key, this.nonce).setAAD(context).setAuthTag(envelope.subarray(tagAt))
    const body = envelope.subarray(envelopeLayout.ciphertext, tagAt)
    const isInPlace = mayOverwrite && body.length >= freedBytesMin
    const target = isInPlace ? body : body.length > pieceBytes ? Buffer.allocUnsafe(body.length) : undefined
    const plain = target === undefined ? decipher.update(body) : updateInto(target, 0, decipher, body)
    try {
      decipher.final()
    } catch {
      throw damaged(context)
    }
    return plain
  }

  private activeOf(tenant: string): DataKey {
    const known = this.activeByTenant.get(tenant)
    if (known !== undefined && known.usedBytes < keyUseBytesMax) return known
    const secret = randomBytes(keyBytes)
    const wrapped = wrapKey(this.nodeKeysById.get(this.activeId) as Uint8Array, secret)
    const prefix = Buffer.concat([envelopeFormat, Buffer.from(this.activeId, "hex"), wrapped])
    const made = { key: createSecretKey(secret), prefix, counter: 0, usedBytes: 0 }
    if (this.activeByTenant.size >= cachedKeysMax) this.activeByTenant.clear()
    this.activeByTenant.set(tenant, made)
    return made
  }

  private keyOf(context: Uint8Array, envelope: Buffer): KeyObject | undefined {
    const name = envelope.toString("latin1", envelopeLayout.keyId, envelopeLayout.counter)
    const known = this.keysByPrefix.get(name)
    if (known !== undefined) return known
    const nodeKey = this.nodeKeysById.get(keyIdOf(envelope))
    if (nodeKey === undefined) return undefined
    const secret = unwrapKey(nodeKey, envelope.subarray(envelopeLayout.dataKey, envelopeLayout.counter))
    if (secret === undefined) throw damaged(context)
    const key = createSecretKey(secret)
    this.keysByPrefix.set(name, key, name.length + keyBytes)
    return key
  }
}
