import { expect, it } from "vitest"
import { envelopeLayout } from "../src/encryption/Envelope.js"
import { DataKeys } from "../src/encryption/DataKeys.js"

it("a data key repeats no nonce, and decrypts plaintexts of every small length", () => {
  const keys = new DataKeys()
  const id = "00000001".padEnd(24, "0")
  keys.add(id, Buffer.alloc(32, 7))
  keys.activate(id)
  const context = Buffer.from("shard")
  for (let length = 0; length < 1000; length++) {
    const plain = Buffer.alloc(length, length)
    const envelope = keys.encrypt("busy", context, plain)
    expect(envelope.readUInt32BE(envelopeLayout.counter)).toBe(length)
    expect(keys.decrypt(context, envelope)?.equals(plain)).toBe(true)
  }
})
