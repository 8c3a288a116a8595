/**
 * Frames of lz4 that are unpacked as one block, against the library's decoder of frames.
 */
import fc from "fast-check"
import { compressFrameSync, decompressFrameSync } from "lz4-napi"
import { expect, it } from "vitest"
import { codecOf } from "../src/internal/Codecs.js"

const unpack = (frame: Buffer) => codecOf("lz4").unpack(frame, 2 ** 26)

const outcomeOf = (decode: (frame: Buffer) => Buffer | undefined, frame: Buffer) => {
  try {
    return decode(frame)?.toString("base64")
  } catch {
    return "refused"
  }
}

it.each(["604082", "6050fb", "606051", "607073"])("gives and refuses what the library does, with descriptor %s", (descriptor) => {
  const run = fc.oneof(
    fc.uint8Array({ maxLength: 600, size: "max" }),
    fc.nat(600).map((length) => new Uint8Array(length))
  )
  const damage = fc.tuple(fc.nat(), fc.constantFrom(0, 0xf0, 0xff, 0x0f))
  for (const [runs, [at, byte]] of fc.sample(fc.tuple(fc.array(run, { maxLength: 6 }), damage), { seed: 1, numRuns: 20 })) {
    const plain = Buffer.concat([Buffer.alloc(100), ...runs])
    const frame = compressFrameSync(plain)
    frame.write(descriptor, 4, "hex")
    expect([unpack(frame)?.equals(plain), decompressFrameSync(frame).equals(plain)]).toEqual([true, true])
    frame[11 + (at % (frame.length - 15))] = byte
    expect(outcomeOf(unpack, frame)).toBe(outcomeOf(decompressFrameSync, frame))
  }
})

it("refuses a block that unpacks to more than its frame allows", () => {
  const frame = compressFrameSync(Buffer.alloc(100_000))
  frame.write("604082", 4, "hex")
  expect(() => unpack(frame)).toThrow()
})
