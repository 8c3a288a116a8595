/**
 * The cipher that small batches share, against Node's AES-256-GCM.
 */
import { createCipheriv, createHash, createSecretKey } from "node:crypto"
import { expect, it } from "vitest"
import { envelopeLayout } from "../src/Envelope.js"
import { DataKeys } from "../src/internal/encryption/DataKeys.js"
import { SharedCipher, sharedBytesMax, sharedContextBytesMax } from "../src/internal/encryption/SharedCipher.js"

const bytesOf = (seed: string, length: number): Buffer =>
  createHash("shake256", { outputLength: length + 1 })
    .update(seed)
    .digest()
    .subarray(1)

it.each([0, 2 ** 31 - 100])("gives Node's ciphertext and tag for every length, from counter %i on", (first) => {
  const key = createSecretKey(bytesOf(`key ${first}`, 32))
  let next = first
  const shared = new SharedCipher(key, (count) => (next += count) - count)
  for (let length = sharedBytesMax; length >= 0; length--) {
    const context = bytesOf(`context ${length}`, Math.min(length, sharedContextBytesMax))
    const plain = bytesOf(`plain ${length}`, length)
    const result = Buffer.alloc(3 + length + 16)
    const nonce = Buffer.alloc(12)
    nonce.writeUInt32BE(shared.encrypt(context, plain, result, 3), 8)
    const cipher = createCipheriv("aes-256-gcm", key, nonce).setAAD(context)
    const expected = Buffer.concat([Buffer.alloc(3), cipher.update(plain), cipher.final(), cipher.getAuthTag()])
    expect(result.toString("hex")).toBe(expected.toString("hex"))
  }
})

it("repeats no nonce when small and large plaintexts alternate, and when a key loses its shared cipher", () => {
  const keys = new DataKeys()
  const id = "00000001".padEnd(24, "0")
  keys.add(id, bytesOf("node key", 32))
  keys.activate(id)
  const context = Buffer.from("shard")
  const counters: Array<number> = []
  const encryptSome = () => {
    for (let index = 0; index < 500; index++) {
      const plain = bytesOf(String(index), index % 7 === 0 ? sharedBytesMax + 1 : 100)
      const envelope = keys.encrypt("busy", context, plain)
      counters.push(envelope.readUInt32BE(envelopeLayout.counter))
      expect(keys.decrypt(context, envelope)?.equals(plain)).toBe(true)
    }
  }
  encryptSome()
  for (let index = 0; index < 130 * 256; index++) keys.encrypt(`tenant ${index >> 8}`, context, context)
  encryptSome()
  expect(new Set(counters).size).toBe(counters.length)
  // Counters leave their order only where the shared cipher has reserved some.
  expect(counters).not.toEqual(counters.toSorted((a, b) => a - b))
})
