import { expect, it, onTestFinished, vi } from "vitest"
import { decodeHeaders } from "../../src/record/RecordCursor.js"
import { encodeHeaders } from "../../src/record/RecordHeaders.js"

it("allocates no buffer of its own for a record's headers, and leaves earlier results unchanged", () => {
  const allocations = vi.spyOn(Buffer, "allocUnsafeSlow")
  onTestFinished(() => allocations.mockRestore())
  const encoded = ["first", "second"].map((name) => encodeHeaders([{ name, value: "1" }]))
  expect(allocations).not.toHaveBeenCalled()
  expect(encoded.map((headers) => decodeHeaders(headers)[0]?.name)).toEqual(["first", "second"])
})
