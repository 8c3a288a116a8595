import { expect, it } from "vitest"
import { WireWriter } from "../src/codec/WireWriter.js"

it("sends adjacent batches as one piece without a copy, and joins no others", () => {
  const read = Buffer.alloc(40_000, "abcdefg")
  const other = Buffer.alloc(40_000, "x")
  const adjacent = [read.subarray(0, 10_000), read.subarray(10_000, 20_000)]
  const apart = [other.subarray(20_000, 20_100), read.subarray(20_100, 20_200), read.subarray(20_300, 20_400)]
  const writer = new WireWriter()
  writer.pieces([...adjacent, ...apart])
  expect(writer.shared.map(({ at, bytes }) => [at, bytes.buffer === read.buffer, bytes.byteOffset, bytes.length])).toEqual([
    [0, true, 0, 20_000]
  ])
  expect(writer.buffer.subarray(0, writer.position)).toEqual(Buffer.concat(apart))
})

it.each([100, 2000])("sends many batches of about %i bytes as one piece", (bytes) => {
  const batches = Array.from({ length: 200 }, (_, index) => Buffer.alloc(bytes + index, index))
  const writer = new WireWriter()
  writer.batches(batches)
  expect(writer.buffer.readInt32BE()).toBe(Buffer.concat(batches).length)
  expect(writer.shared.map(({ at, bytes }) => [at, Buffer.concat(batches).equals(bytes)])).toEqual([[4, true]])
})

it("keeps the order of large pieces and of the small ones between them", () => {
  const pieces = [10, 20_000, 9000, 9000, 30_000, 20_000, 5, 7].map((length, index) => Buffer.alloc(length, index))
  const writer = new WireWriter()
  writer.pieces(pieces)
  expect(Buffer.concat(writer.takePieces())).toEqual(Buffer.concat(pieces))
})
