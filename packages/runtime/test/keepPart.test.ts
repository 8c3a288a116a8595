import * as fc from "fast-check"
import { expect, it } from "vitest"
import { keepPart } from "../src/memory/keepPart.js"

it("keeps the bytes of all parts in few buffers that are at least half used", async () => {
  const input = Buffer.from(Uint8Array.from({ length: 65_536 }, (_, at) => at % 251).buffer)
  const length = fc.oneof(fc.integer({ min: 1, max: 5 }), fc.integer({ min: 1, max: 60_000 }))
  await fc.assert(
    fc.property(fc.array(length, { maxLength: 30 }), (lengths) => {
      const given = lengths.flatMap((bytes, at) => Array<Buffer>(bytes <= 5 ? 100 : 1).fill(input.subarray(at, at + bytes)))
      const parts: Array<Buffer> = []
      for (const part of given) keepPart(parts, part)
      const whole = Buffer.concat(given)
      expect(Buffer.concat(parts).equals(whole)).toBe(true)
      expect(parts.length).toBeLessThanOrEqual(1 + whole.length / 1024)
      expect(parts.every((part) => part.buffer.byteLength <= 2 * part.length)).toBe(true)
    })
  )
})
