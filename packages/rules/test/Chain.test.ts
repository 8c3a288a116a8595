import { createHmac } from "node:crypto"
import { expect, it } from "vitest"
import { afterReturn, chainSigner, newChain, signChain, signerOf } from "../src/core/Chain.js"

it.each([
  ["a;sig", "a"],
  ["~2,a,b!;sig,c;d", "b"],
  ["a,b", "b"],
  ["a,;b", ""],
  [";a", ""],
  ["", ""]
])("the signer of %j is %j", (header, signer) => expect(signerOf(header)).toBe(signer))

it.each(["", "run", "r".repeat(64), "é".repeat(33)])("a signature by the run %j is the HMAC that stored records have", (run) => {
  const sign = chainSigner(["~1", "a"], run)
  for (const sizeBytes of [5000, 4028, 4027, 100, 1, 0]) {
    const payload = Buffer.alloc(sizeBytes, String(sizeBytes))
    const code = createHmac("sha256", run).update("~1,a;").update(payload).digest("base64url")
    expect(sign(payload)).toBe(`~1,a;${code.slice(0, 22)}`)
  }
})

it("the count of returns goes from a chain into the next", () => {
  const first = afterReturn(signChain([...newChain(), "a"], "run"))
  const second = afterReturn(signChain([...newChain(first), "a"], "run"))
  expect([first, second]).toEqual(["~1", "~2"])
})
