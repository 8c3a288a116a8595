import { expect, it, onTestFinished, vi } from "vitest"
import { decodeHeaders } from "../../src/record/RecordCursor.js"
import { encodeHeaders } from "../../src/record/RecordHeaders.js"

it("allocates no buffer of its own for a record's headers, and leaves earlier results unchanged", () => {
  // The call after large headers shrinks the shared buffer once. Another test file may have left it large.
  for (const value of ["x".repeat(100_000), "1"]) encodeHeaders([{ name: "earlier", value }])
  const allocations = vi.spyOn(Buffer, "allocUnsafeSlow")
  onTestFinished(() => allocations.mockRestore())
  const encoded = ["first", "second"].map((name) => encodeHeaders([{ name, value: "1" }]))
  expect(allocations).not.toHaveBeenCalled()
  expect(encoded.map((headers) => decodeHeaders(headers)[0]?.name)).toEqual(["first", "second"])
})
