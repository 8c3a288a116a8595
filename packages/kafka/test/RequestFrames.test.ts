import { expect, it } from "vitest"
import { RequestFrames } from "../src/codec/RequestFrames.js"

it.each([
  { isShort: false, firstBytes: 500_000 },
  { isShort: true, firstBytes: 100_000 }
])("takes $firstBytes bytes for the first chunk of a long request if memory is short: $isShort", ({ firstBytes, isShort }) => {
  const body = Buffer.alloc(500_000, "abc")
  const frames = new RequestFrames({ take: () => true, give: () => {}, canSpare: () => !isShort }, () => true)
  const received: Array<boolean> = []
  const read = (chunk: Buffer) => frames.read(chunk, (frame) => received.push(frame.equals(body)))
  const length = Buffer.alloc(4)
  length.writeInt32BE(body.length)
  read(Buffer.concat([length, body.subarray(0, 50_000)]))
  expect(frames.unfinishedBytes).toBe(firstBytes)
  for (let at = 50_000; at < body.length; at += 50_000) read(body.subarray(at, at + 50_000))
  expect(received).toEqual([true])
})

it.each([true, false])("absorbs only the middle of a request, from a buffer that is reused. Memory is short: %s", (isShort) => {
  const body = Buffer.from(Array.from({ length: 100_000 }, (_, at) => at % 251))
  const request = Buffer.concat([Buffer.alloc(4), body])
  request.writeInt32BE(body.length)
  const input = Buffer.concat([request, request])
  const frames = new RequestFrames({ take: () => true, give: () => {}, canSpare: () => !isShort }, () => true)
  const shared = Buffer.alloc(request.length / 4)
  const received: Array<boolean> = []
  let absorbedCount = 0
  for (let at = 0; at < input.length; at += 9091) {
    const length = input.copy(shared, 0, at, at + 9091)
    if (frames.absorb(shared, length)) absorbedCount++
    else frames.read(Buffer.from(shared.subarray(0, length)), (frame) => received.push(frame.equals(body)))
  }
  expect(received).toEqual([true, true])
  expect(absorbedCount).toBeGreaterThan(10)
})
