import { EventEmitter } from "node:events"
import { expect, it } from "vitest"
import { limitPackets, mqttLength } from "../src/connectors/mqtt/limitPackets.js"

const filled = (head: ReadonlyArray<number>, length: number) => Buffer.concat([Buffer.from(head), Buffer.alloc(length, 0xff)])

it("refuses the first packet that announces too many bytes, however the stream is cut", () => {
  const packets = [filled([0xd0, 0], 0), filled([0x30, 0xc8, 1], 200), filled([0x30, 0xc9, 1], 0)]
  const bytes = Buffer.concat(packets)
  for (const chunkLength of [1, 2, 7, bytes.length]) {
    const stream = new EventEmitter()
    const reasons: Array<string> = []
    limitPackets(stream, mqttLength, 200, (reason) => reasons.push(reason))
    for (let at = 0; at < bytes.length; at += chunkLength) stream.emit("data", bytes.subarray(at, at + chunkLength))
    stream.emit("data", bytes)
    expect(reasons).toEqual(["the other broker sends a packet of 201 bytes, and the limit is 200"])
  }
})
