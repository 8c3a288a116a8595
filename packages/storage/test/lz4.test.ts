/**
 * The decoder of plain lz4 frames, against the library's.
 */
import { readFileSync } from "node:fs"
import * as fc from "fast-check"
import { compressFrameSync, decompressFrameSync } from "lz4-napi"
import { expect, it } from "vitest"
import wabt from "wabt"
import { leaveFrame } from "../src/batches/FrameMemory.js"
import { codecOf } from "../src/batches/Codecs.js"
import { decoderBase64 } from "../src/batches/lz4Blocks.js"

const unpack = (frame: Buffer) => codecOf("lz4").unpack(frame, 2 ** 26)

const outcomeOf = (decode: (frame: Buffer) => Buffer | undefined, frame: Buffer) => {
  try {
    return decode(frame)?.toString("base64")
  } catch {
    return "refused"
  }
}

it.each(["604082", "6050fb", "606051", "607073"])(
  "gives and refuses what the library does, with descriptor %s",
  async (descriptor) => {
    const run = fc.oneof(
      fc.uint8Array({ maxLength: 600, size: "max" }),
      fc.nat(600).map((length) => new Uint8Array(length)),
      fc
        .tuple(fc.nat(600), fc.uint8Array({ minLength: 1, maxLength: 70, size: "max" }))
        .map(([length, unit]) => Buffer.alloc(length, unit))
    )
    const damage = fc.tuple(fc.nat(), fc.constantFrom(0, 0xf0, 0xff, 0x0f))
    for (const [runs, [at, byte]] of await fc.sample(fc.tuple(fc.array(run, { maxLength: 6 }), damage), {
      seed: 1,
      numRuns: 200
    })) {
      const plain = Buffer.concat([Buffer.alloc(100), ...runs])
      const frame = compressFrameSync(plain)
      frame.write(descriptor, 4, "hex")
      expect([unpack(frame)?.equals(plain), decompressFrameSync(frame).equals(plain)]).toEqual([true, true])
      frame[11 + (at % (frame.length - 15))] = byte
      expect(outcomeOf(unpack, frame)).toBe(outcomeOf(decompressFrameSync, frame))
    }
  }
)

it("refuses a block that unpacks to more than its frame allows", () => {
  const frame = compressFrameSync(Buffer.alloc(100_000))
  frame.write("604082", 4, "hex")
  expect(() => unpack(frame)).toThrow()
})

it("decodes compressed and stored blocks of one frame, and shows nothing of what its memory held before", async () => {
  const [random] = await fc.sample(fc.uint8Array({ minLength: 3000, maxLength: 3000 }), { seed: 2, numRuns: 1 })
  const parts = [Buffer.alloc(60_000, "secret"), Buffer.from(random), Buffer.alloc(500, "abc")]
  const blocks = parts.map((part) => compressFrameSync(part).subarray(7, -4))
  const frameOf = (...chosen: ReadonlyArray<Buffer>) =>
    Buffer.concat([Buffer.from("04224d18604082", "hex"), ...chosen, Buffer.alloc(4)])
  const pooled = codecOf("lz4").unpackPooled?.(frameOf(...blocks), 2 ** 26) as Buffer
  expect(pooled.equals(Buffer.concat(parts))).toBe(true)
  leaveFrame(pooled)
  // One literal, and then a match that begins at itself or before the block.
  for (const distance of ["0000", "0200"]) {
    const frame = frameOf(Buffer.from(`0b0000001f61${distance}f0506262626262`, "hex"))
    expect(codecOf("lz4").unpackPooled?.(frame, 2 ** 26)).toBeUndefined()
  }
})

it("runs the compiled form of lz4Block.wat", async () => {
  const source = readFileSync(new URL("../src/batches/lz4Block.wat", import.meta.url), "utf8")
  const compiled = Buffer.from((await wabt()).parseWat("lz4Block.wat", source).toBinary({}).buffer).toString("base64")
  expect(decoderBase64, `set decoderBase64 to ${compiled}`).toBe(compiled)
})
