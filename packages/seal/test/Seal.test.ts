import { createDecipheriv } from "node:crypto"
import { generateKey, publicKeyOf, seal, unseal } from "@effectmq/seal/Seal"
import { describe, expect, it } from "vitest"

const text = (bytes: Uint8Array) => Buffer.from(bytes).toString()

describe.each(["shared", "pair"] as const)("a %s key", (kind) => {
  it("opens what it sealed, among older and newer keys", async () => {
    const keys = [await generateKey("old", kind), await generateKey("new", kind)]
    for (const key of keys) {
      for (const payload of [new Uint8Array(0), Uint8Array.of(0, 255, 46)]) {
        const sealed = await seal(payload, kind === "pair" ? publicKeyOf(key) : key, { contentType: "image/png" })
        expect(await unseal(sealed, keys)).toEqual({ payload, keyId: key.kid, contentType: "image/png" })
      }
    }
  })

  it("says why it cannot open a payload", async () => {
    const key = await generateKey("a", kind)
    const sealed = text(await seal("secret", key))
    const parts = sealed.split(".")
    await expect(unseal("secret", [key])).rejects.toMatchObject({ reason: "not-sealed" })
    await expect(unseal("a.b.c.d.e", [key])).rejects.toMatchObject({ reason: "not-sealed" })
    await expect(unseal(sealed, [await generateKey("b", kind)])).rejects.toMatchObject({ reason: "unknown-key" })
    await expect(unseal(sealed, [await generateKey("a", kind)])).rejects.toMatchObject({ reason: "invalid" })
    await expect(unseal(parts.with(3, "AAAAAAAA").join("."), [key])).rejects.toMatchObject({ reason: "invalid" })
  })
})

it("a public key opens nothing, and a short secret seals nothing", async () => {
  const key = publicKeyOf(await generateKey("a", "pair"))
  await expect(unseal(await seal("secret", key), [key])).rejects.toMatchObject({ reason: "invalid" })
  await expect(seal("secret", { kty: "oct", k: "c2hvcnQ", kid: "a" })).rejects.toMatchObject({ reason: "bad-key" })
})

it("a sealed payload opens by the steps of RFC 7516 5.2, without a JOSE library", async () => {
  const key = await generateKey("a")
  const [header, ...rest] = text(await seal("secret", key)).split(".")
  const [wrapped, iv, body, tag] = rest.map((part) => Buffer.from(part, "base64url"))
  expect(JSON.parse(text(Buffer.from(header, "base64url")))).toEqual({ alg: "A256KW", enc: "A256GCM", kid: "a" })
  const unwrap = createDecipheriv("id-aes256-wrap", Buffer.from(key.k as string, "base64url"), Buffer.alloc(8, 0xa6))
  const decipher = createDecipheriv("aes-256-gcm", unwrap.update(wrapped), iv).setAAD(Buffer.from(header)).setAuthTag(tag)
  expect(text(Buffer.concat([decipher.update(body), decipher.final()]))).toBe("secret")
})
