import { expect, it } from "vitest"
import { frameHeadBytes, FrameSplitter } from "../src/amqp091/codec/Frames.js"

const frameOf = (channel: number) => Buffer.from([1, 0, channel, 0, 0, 0, 2, 7, 7, 0xce])

it("keeps a frame that is put back, and all behind it, wherever the chunks are cut", () => {
  const input = Buffer.concat([frameOf(1), frameOf(2), frameOf(3)])
  for (let cut = 1; cut < input.length; cut++) {
    const taken: Array<number> = []
    const splitter: FrameSplitter = new FrameSplitter(
      {
        frame: (_type, channel, _bytes, start, end) => {
          taken.push(channel)
          if (channel !== 2) return end + 1
          splitter.stop()
          return start - frameHeadBytes
        }
      },
      4096
    )
    splitter.feed(input.subarray(0, cut))
    splitter.feed(input.subarray(cut))
    expect(taken).toEqual([1, 2])
    expect(Buffer.concat(splitter.takeHeld())).toEqual(Buffer.concat([frameOf(2), frameOf(3)]))
  }
})
