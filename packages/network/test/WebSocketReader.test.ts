import { describe, expect, it } from "vitest"
import { type FrameFault, WebSocketReader } from "@effectmq/network/listeners/websocket/core/WebSocketReader"

/** A frame as a client sends it. */
const frame = (first: number, payload: string): Buffer => {
  const mask = Buffer.from([1, 2, 3, 250])
  const size = payload.length
  const header = size < 126 ? [first, 0x80 | size] : [first, 0x80 | 126, size >> 8, size & 255]
  return Buffer.concat([Buffer.from(header), mask, Buffer.from(payload).map((byte, at) => byte ^ (mask[at & 3] as number))])
}

const read = (bytes: Buffer, chunkBytes: number, messageBytesMax = Number.POSITIVE_INFINITY) => {
  let payload = ""
  const seen: Array<string | FrameFault> = []
  const reader = new WebSocketReader(
    {
      onBytes: (part) => {
        payload += part.toString()
      },
      onControl: (opcode, part) => void seen.push(`${opcode} ${part.toString()} behind ${payload.length}`),
      onFault: (fault) => void seen.push(fault)
    },
    messageBytesMax
  )
  for (let at = 0; at < bytes.length; at += chunkBytes) reader.push(Buffer.from(bytes.subarray(at, at + chunkBytes)))
  return { payload, seen }
}

describe("frames of a client", () => {
  const long = "0123456789".repeat(30)

  it.each([1, 2, 3, 7, 64, 128, 129, 130, 131, 1000])("are read in chunks of %i bytes", (chunkBytes) => {
    const frames = [
      frame(0x02, "ab"),
      frame(0x89, "hi"),
      frame(0x00, long),
      frame(0x80, ""),
      frame(0x82, "end"),
      frame(0x88, "\u0003e")
    ]
    expect(read(Buffer.concat(frames), chunkBytes)).toEqual({
      payload: `ab${long}end`,
      seen: ["9 hi behind 2", "8 \u0003e behind 305"]
    })
  })

  it.each([
    ["text", "text", [frame(0x81, "x")]],
    ["a reserved bit", "protocol-error", [frame(0xc2, "x")]],
    ["an opcode that is not known", "protocol-error", [frame(0x83, "x")]],
    ["a continuation of nothing", "protocol-error", [frame(0x80, "x")]],
    ["a message within another", "protocol-error", [frame(0x02, "x"), frame(0x82, "x")]],
    ["a control frame in parts", "protocol-error", [frame(0x09, "x")]],
    ["a long control frame", "protocol-error", [frame(0x89, long)]],
    ["no mask", "protocol-error", [Buffer.of(0x82, 0)]],
    ["too much in a message", "frame-too-large", [frame(0x02, long), frame(0x80, long)]]
  ] as const)("with %s are refused", (_what, fault, frames) => {
    expect(read(Buffer.concat([...frames, frame(0x82, "later")]), 5, 500).seen).toEqual([fault])
  })
})
