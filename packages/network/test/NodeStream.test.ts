/** Two streams on a pair of links whose frames the test carries across. */
import { streamMark, streamOverheadBytes, streamWindowBytes } from "@effectmq/schemas/rpc/StreamFrames"
import * as fc from "fast-check"
import { describe, expect, it } from "vitest"
import { NodeStream } from "../src/nodes/NodeStream.js"
import { nodeFrameBytesMax } from "../src/nodes/NodeTransport.js"

const mebibyte = 1024 * 1024

class End {
  readonly frames: Array<Uint8Array> = []
  readonly received: Array<Buffer> = []
  readonly releases: Array<() => void> = []
  readonly peerNodeId = 1
  readonly peerAddress = "test"
  saturated = false
  holds = false
  drains = 0
  closedFor: string | undefined
  readonly stream: NodeStream = new NodeStream(this, (stream) => ({
    onFrame: (message) => {
      this.received.push(Buffer.from(message))
      if (this.holds) this.releases.push(stream.hold())
    },
    onDrain: () => this.drains++,
    onClose: () => {}
  }))

  send(frame: Uint8Array): void {
    expect(frame.length > 0 && frame.length <= nodeFrameBytesMax && !this.saturated).toBe(true)
    this.frames.push(frame)
  }

  close(reason: string): void {
    this.closedFor = reason
  }
}

const carry = (one: End, other: End): void => {
  for (const frame of one.frames.splice(0)) other.stream.onFrame(frame)
  for (const frame of other.frames.splice(0)) one.stream.onFrame(frame)
}

describe("a stream between nodes", () => {
  it("delivers any messages in order, also across a link that is saturated at times", async () => {
    const message = fc.oneof(fc.uint8Array(), fc.constant(Uint8Array.of(streamMark, 2, 0, 0, 0, 0, 0, 9)))
    await fc.assert(
      fc.property(fc.array(fc.tuple(message, fc.boolean())), (steps) => {
        const [one, other] = [new End(), new End()]
        for (const [bytes, isSaturated] of steps) {
          one.saturated = isSaturated
          if (!isSaturated) one.stream.onDrain()
          one.stream.send(bytes)
        }
        one.saturated = false
        one.stream.onDrain()
        carry(one, other)
        expect(other.received).toEqual(steps.map(([bytes]) => Buffer.from(bytes)))
      })
    )
  })

  it("carries a message that is larger than a frame", () => {
    const [one, other] = [new End(), new End()]
    const large = Buffer.alloc(nodeFrameBytesMax + 5, "abc")
    one.stream.send(large)
    expect(one.stream.saturated).toBe(true)
    carry(one, other)
    expect(other.received.map((message) => message.equals(large))).toEqual([true])
    expect([one.stream.saturated, one.drains]).toEqual([false, 1])
  })

  it("holds the sender at a window until the receiver is done with the oldest messages", () => {
    const [one, other] = [new End(), new End()]
    other.holds = true
    const message = Buffer.alloc(mebibyte - streamOverheadBytes)
    for (let sent = 0; !one.stream.saturated && sent < (2 * streamWindowBytes) / mebibyte; sent++) {
      one.stream.send(message)
      carry(one, other)
    }
    expect(other.received).toHaveLength(streamWindowBytes / mebibyte)
    for (const release of other.releases.slice(1)) release()
    carry(one, other)
    expect([one.stream.saturated, one.drains]).toEqual([true, 0])
    other.releases[0]?.()
    expect(Buffer.from(other.frames[0] ?? []).toString("hex")).toBe("ff02000000000010")
    carry(one, other)
    expect([one.stream.saturated, one.drains]).toEqual([false, 1])
  })

  it.each([
    [["ff02000000000001"], "out of sequence"],
    [["ff07"], "cannot be read"],
    [["ff017fffffff"], "at most"],
    [["ff0100000002", "010203"], "longer than announced"]
  ])("ends the link at %s", (frames, reason) => {
    const end = new End()
    for (const frame of [...frames, "01"]) end.stream.onFrame(Buffer.from(frame, "hex"))
    expect([end.closedFor, end.received]).toEqual([expect.stringContaining(reason), []])
  })
})
