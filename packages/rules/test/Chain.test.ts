import { expect, it } from "vitest"
import { afterReturn, newChain, signChain, signerOf } from "../src/core/Chain.js"

it.each([
  ["a;sig", "a"],
  ["~2,a,b!;sig,c;d", "b"],
  ["a,b", "b"],
  ["a,;b", ""],
  [";a", ""],
  ["", ""]
])("the signer of %j is %j", (header, signer) => expect(signerOf(header)).toBe(signer))

it("the count of returns goes from a chain into the next", () => {
  const first = afterReturn(signChain([...newChain(), "a"], "run"))
  const second = afterReturn(signChain([...newChain(first), "a"], "run"))
  expect([first, second]).toEqual(["~1", "~2"])
})
