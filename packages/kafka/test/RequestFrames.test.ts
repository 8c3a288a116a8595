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
